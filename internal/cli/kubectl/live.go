package kubectl

import (
	"context"
	"os"
	"strings"
	"time"

	tea "charm.land/bubbletea/v2"
	"golang.org/x/term"

	"felix.dev/felix/internal/cli/kubectl/show"
)

func isTerminal(w any) bool {
	f, ok := w.(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}

// runLiveView redraws the brokers' load on the terminal until the user quits.
func (a *app) runLiveView(ctx context.Context, m *sampler, interval time.Duration) error {
	v := &liveModel{interval: interval, now: a.env.Now, refresh: func() tea.Msg {
		load, err := m.measureLoad(ctx)
		return loadMsg{load, err}
	}}
	_, err := tea.NewProgram(v, tea.WithContext(ctx), tea.WithInput(a.env.Stdin), tea.WithOutput(a.env.Stdout), tea.WithoutSignalHandler()).Run()
	// Ignore the error after Ctrl-C, which is a normal way to exit.
	if err != nil && ctx.Err() == nil {
		return err
	}
	return nil
}

type (
	loadMsg struct {
		load show.Load
		err  error
	}
	refreshMsg struct{}
)

// liveModel is the Bubble Tea model of the live display.
type liveModel struct {
	interval      time.Duration
	now           func() time.Time
	refresh       tea.Cmd
	width, height int

	load *show.Load // most recent measurement; nil before the first refresh
	err  error
}

func (v *liveModel) Init() tea.Cmd { return v.scheduleRefresh() }

func (v *liveModel) scheduleRefresh() tea.Cmd {
	return tea.Tick(v.interval, func(time.Time) tea.Msg { return refreshMsg{} })
}

func (v *liveModel) Update(msg tea.Msg) (tea.Model, tea.Cmd) {
	switch msg := msg.(type) {
	case refreshMsg:
		return v, v.refresh
	case loadMsg:
		if v.err = msg.err; msg.err == nil {
			v.load = &msg.load
		}
		return v, v.scheduleRefresh()
	case tea.WindowSizeMsg:
		v.width, v.height = msg.Width, msg.Height
	case tea.KeyPressMsg:
		switch msg.String() {
		case "q", "esc", "ctrl+c":
			return v, tea.Quit
		}
	}
	return v, nil
}

// View renders on the alternate screen, so that the shell's output is restored on exit.
func (v *liveModel) View() tea.View {
	view := tea.NewView(v.render())
	view.AltScreen = true
	return view
}

func (v *liveModel) render() string {
	var b strings.Builder
	b.WriteString(v.now().Format(time.TimeOnly) + "   q to quit\n\n")
	switch {
	case v.err != nil:
		b.WriteString(oneLine(v.err) + "\n\n")
	case v.load == nil:
		b.WriteString("collecting metrics...\n")
	}
	if v.load != nil {
		show.Top(&b, *v.load)
	}
	return cropToScreen(b.String(), v.width, v.height)
}

// cropToScreen truncates text to the screen size. A zero dimension means no limit.
func cropToScreen(text string, width, height int) string {
	lines := strings.Split(text, "\n")
	if height > 0 && len(lines) > height {
		lines = lines[:height]
	}
	for i, l := range lines {
		if r := []rune(l); width > 0 && len(r) > width {
			lines[i] = string(r[:width])
		}
	}
	return strings.Join(lines, "\n")
}
