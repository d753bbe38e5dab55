package felix

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"felix.dev/felix/broker/admin"
	"felix.dev/felix/internal/text/term"
)

func (a *app) clusterVerify() *cobra.Command {
	cmd := &cobra.Command{
		Use: "verify [GROUP...]", Short: "Compare the histories and records of replicas",
		Long: `Compare the Raft histories of each group's replicas, and the offset and payload of every Quorum record that all of
them have applied. Each broker reads its records from disk while the cluster keeps serving. The default is all groups.

The exit status is 0 if the replicas match, 4 if any differ, and 1 if a replica could not be compared.`,
		Example: "  felix cluster verify\n  felix cluster verify 3 -o json",
		Args:    checkArgs(cobra.ArbitraryArgs),
	}
	a.addConnectionFlags(cmd)
	output := outputFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		var groups []uint32
		for _, arg := range args {
			group, err := parseGroup(arg)
			if err != nil {
				return err
			}
			groups = append(groups, group)
		}
		return a.withAdmin(cmd.Context(), func(ctx context.Context, q adminClient) error {
			results, err := a.verifyGroups(ctx, q, groups)
			if err != nil {
				return fmt.Errorf("verify: %w", err)
			}
			if output.value == "table" {
				err = showVerifications(a.env.Stdout, results)
			} else {
				err = printAs(a.env.Stdout, output.value, results, nil)
			}
			switch {
			case err != nil:
				return err
			case slices.ContainsFunc(results, func(v admin.Verification) bool { return len(v.Differences) > 0 }):
				return &statusError{exitRefused}
			case slices.ContainsFunc(results, func(v admin.Verification) bool { return len(v.Skipped) > 0 }):
				return errors.New("verify: some replicas could not be compared; retry when all brokers are in sync")
			}
			return nil
		})
	}
	return cmd
}

func (a *app) verifyGroups(ctx context.Context, q adminClient, groups []uint32) ([]admin.Verification, error) {
	if len(groups) == 0 {
		request, cancel := context.WithTimeout(ctx, adminTimeout)
		defer cancel()
		st, err := q.ClusterStatus(request)
		if err != nil {
			return nil, err
		}
		for _, g := range st.Groups {
			groups = append(groups, g.Group)
		}
	}
	if len(groups) == 0 {
		return nil, errors.New("the broker has no Raft groups; connect to a cluster member")
	}
	results := make([]admin.Verification, len(groups))
	for i, group := range groups {
		var err error
		if results[i], err = a.verifyGroup(ctx, q, group); err != nil {
			return nil, fmt.Errorf("group %d: %w", group, err)
		}
	}
	return results, nil
}

// verifyGroup requests every page of a group's verification and merges the results.
func (a *app) verifyGroup(ctx context.Context, q adminClient, group uint32) (admin.Verification, error) {
	total := admin.Verification{Group: group}
	union := func(x, y []string) []string { return slices.Compact(slices.Sorted(slices.Values(slices.Concat(x, y)))) }
	for {
		request, cancel := context.WithTimeout(ctx, adminTimeout)
		page, err := q.VerifyGroup(request, group, total.Cursor)
		cancel()
		if err != nil {
			return total, err
		}
		total.Records += page.Records
		total.Differences, total.Skipped = union(total.Differences, page.Differences), union(total.Skipped, page.Skipped)
		if total.Cursor = page.Cursor; total.Cursor == "" {
			return total, nil
		}
		fmt.Fprintf(a.env.Stderr, "group %d: %d records compared\n", group, total.Records)
	}
}

func showVerifications(w io.Writer, results []admin.Verification) error {
	t := term.NewTable(">GROUP", ">RECORDS", "RESULT", "?DETAIL")
	for _, v := range results {
		for _, text := range v.Differences {
			t.Row(v.Group, v.Records, "different", text)
		}
		for _, text := range v.Skipped {
			t.Row(v.Group, v.Records, "incomplete", text)
		}
		if len(v.Differences)+len(v.Skipped) == 0 {
			t.Row(v.Group, v.Records, "consistent", "")
		}
	}
	return t.Write(w)
}
