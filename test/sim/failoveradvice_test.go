package sim

import (
	"context"
	"path"
	"regexp"
	"strings"

	"felix.dev/felix/broker/seglog"
	"felix.dev/felix/internal/copy/mirror"
	"felix.dev/felix/internal/format/logpage"
	"felix.dev/felix/internal/format/mirrorstatus"
)

// advice is a command that a status suggests.
type advice struct {
	site                  *site
	stream, command, text string
}

const deleteCommand = "stream delete"

var (
	quotedCommand   = regexp.MustCompile(`'felix mirror ([a-z -]+)'( in the other cluster)?`)
	advisedDeletion = regexp.MustCompile(`delete (?:the standby|this stream|it)( in the other cluster)?`)
)

// adviceIn reads the status of a site as a user would, from the command and from a running mirror.
func (f *failover) adviceIn(s *site) (all []advice) {
	var report mirrorstatus.Report
	s.within(syncLimit, "the status in "+s.label, func(ctx context.Context) (err error) {
		report, err = f.mirrorTo(s, nil).Status(ctx)
		return err
	})
	for _, p := range f.processes {
		if running := p.report.Load(); p.target == s && running != nil {
			report.Streams = append(report.Streams, (*running)().Streams...)
			break
		}
	}
	for _, stream := range report.Streams {
		add := func(command, elsewhere string) {
			a := advice{s, path.Base(stream.Name), command, stream.Reason}
			if elsewhere != "" {
				a.site = s.other
			}
			if command != "run" && command != "status" {
				all = append(all, a)
			}
		}
		for _, match := range quotedCommand.FindAllStringSubmatch(stream.Reason, -1) {
			add(match[1], match[2])
		}
		for _, match := range advisedDeletion.FindAllStringSubmatch(stream.Reason, -1) {
			add(deleteCommand, match[1])
		}
	}
	return all
}

func exportPayloads(ctx context.Context, m *mirror.Mirror, stream string, into map[string]bool) error {
	extra, err := mirror.Runbook{Mirror: m}.FindExtra(ctx, adminName(stream))
	if err != nil {
		return err
	}
	return extra.Scan(ctx, 0, func(r seglog.Record) error {
		events, err := logpage.Events(&r)
		for i, payload := range events.All() {
			if r.Base+uint64(i) >= extra.From[0] {
				into[strings.TrimSpace(string(payload))] = true
			}
		}
		return err
	})
}
