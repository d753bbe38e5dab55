package felix

import (
	"context"
	"fmt"
	"time"

	tea "charm.land/bubbletea/v2"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/text/term"
)

type fetchSubscribers func(context.Context) (admin.SubscriptionList, error)

// watchSubscribers lists the subscribers periodically. It redraws a terminal in place and otherwise appends each list.
func (a *app) watchSubscribers(ctx context.Context, o *subsOptions, fetch fetchSubscribers) error {
	if !term.IsTerminal(a.env.Stdout) || o.output.value != "table" {
		return a.repeatSubscribers(ctx, o, fetch)
	}
	list, err := fetch(ctx) // fetch once now, to report configuration errors before the live view takes over the screen
	if err != nil {
		return err
	}
	m := &watchModel{
		style: term.NewStyle(a.env.Stdout, a.env.Sources.Getenv), width: term.Width(a.env.Stdout), interval: o.interval,
		list: list, at: time.Now(),
		fetch: func() tea.Msg {
			list, err := fetch(ctx)
			return subscribersMsg{list, err, time.Now()}
		},
	}
	_, err = tea.NewProgram(m, tea.WithContext(ctx), tea.WithInput(a.env.Stdin), tea.WithOutput(a.env.Stdout), tea.WithoutSignalHandler()).Run()
	if err != nil && ctx.Err() == nil { // ignore an error caused by Ctrl-C
		return err
	}
	return nil
}

func (a *app) repeatSubscribers(ctx context.Context, o *subsOptions, fetch fetchSubscribers) error {
	tick := time.NewTicker(o.interval)
	defer tick.Stop()
	for {
		list, err := fetch(ctx)
		switch {
		case ctx.Err() != nil:
			return nil // Ctrl-C is the normal way to stop
		case err != nil:
			return err
		case o.output.value != "table":
			err = printAs(a.env.Stdout, o.output.value, list, nil)
		default:
			_, err = fmt.Fprintln(a.env.Stdout, subscribersText(list, nil, time.Now(), 0, term.Style{}))
		}
		if err != nil {
			return err
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return nil
		}
	}
}

type subscribersMsg struct {
	list admin.SubscriptionList
	err  error
	at   time.Time
}

// watchModel is the Bubble Tea model of the live view. It has the last successful list and any later error.
type watchModel struct {
	style    term.Style
	width    int
	interval time.Duration
	fetch    tea.Cmd

	list admin.SubscriptionList
	err  error
	at   time.Time
}

type refreshMsg struct{}

// Init schedules the first refresh.
func (m *watchModel) Init() tea.Cmd { return m.scheduleRefresh() }

func (m *watchModel) scheduleRefresh() tea.Cmd {
	return tea.Tick(m.interval, func(time.Time) tea.Msg { return refreshMsg{} })
}

// Update handles a refresh, a response, a key press or a window resize.
func (m *watchModel) Update(msg tea.Msg) (tea.Model, tea.Cmd) {
	switch msg := msg.(type) {
	case refreshMsg:
		return m, m.fetch
	case subscribersMsg:
		if m.err = msg.err; msg.err == nil {
			m.list = msg.list
		}
		m.at = msg.at
		return m, m.scheduleRefresh()
	case tea.WindowSizeMsg:
		m.width = msg.Width
	case tea.KeyPressMsg:
		switch msg.String() {
		case "q", "esc", "ctrl+c":
			return m, tea.Quit
		}
	}
	return m, nil
}

// View renders the list on the alternate screen, which restores the shell's output on exit.
func (m *watchModel) View() tea.View {
	v := tea.NewView(subscribersText(m.list, m.err, m.at, m.width, m.style))
	v.AltScreen = true
	return v
}
