// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"
	"os"
	"os/user"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/banyan-go/banyan/internal/backupset"
	"github.com/banyan-go/banyan/internal/ops"
)

func auditCommand() *cobra.Command {
	var k connection
	var f format
	var q auditFilter
	var stale bool
	c := &cobra.Command{
		Use: "audit", Short: "List the operator actions that changed or exported data", Args: cobra.NoArgs,
		Long: `Audit lists the stored operator actions of the whole cluster, newest first. PROOF is the source of USER:
certificate, login, local (the node's own program), or claimed (not verified).`,
		Example: `  banyan audit --since 24h --node a@127.0.0.1
  banyan audit --action "entity delete" --object cart/ann --json --node a@127.0.0.1`,
		RunE: func(c *cobra.Command, _ []string) error {
			if q.limit < 0 {
				return usage("invalid --limit %d: use a positive number, or 0 for all", q.limit)
			}
			return askDB(c.Context(), &k, &f, func(ctx context.Context, i ops.DB) error {
				i.Stale = stale
				list, more, err := q.search(ctx, i)
				if err != nil {
					return err
				}
				if more {
					defer fmt.Fprintln(c.ErrOrStderr(), "older records match too: raise --limit, or set it to 0")
				}
				return auditTable(list).print(c.OutOrStdout(), f)
			})
		},
	}
	k.flags(c, time.Minute)
	f.flags(c)
	flags := c.Flags()
	flags.Var(&q.since, "since", "only actions since a time (RFC 3339) or a duration ago, such as 24h")
	flags.Var(&q.until, "until", "only actions until a time or a duration ago")
	flags.StringVar(&q.user, "user", "", "only users, verified or claimed, that contain this text")
	flags.StringVar(&q.action, "action", "", `only actions that contain this text, such as "delete"`)
	flags.StringVar(&q.object, "object", "", "only objects that begin with this text, such as KIND/KEY")
	flags.BoolVar(&q.failed, "failed", false, "only actions that failed")
	flags.IntVar(&q.limit, "limit", 100, "maximum number of records; 0 for all")
	flags.BoolVar(&stale, "stale", false, "read the node's own replica, which needs no quorum")
	return strict(c)
}

// pastTime is a flag that takes a time, or a duration before now.
type pastTime struct{ at time.Time }

func (*pastTime) String() string { return "" }
func (*pastTime) Type() string   { return "time" }

func (t *pastTime) Set(text string) (err error) {
	t.at, err = backupset.ParseTime(text, time.Now())
	return err
}

type auditFilter struct {
	since, until         pastTime
	user, action, object string
	failed               bool
	limit                int
}

func (q auditFilter) search(ctx context.Context, i ops.DB) (list []ops.AuditRecord, more bool, _ error) {
	for r, err := range i.Audit(ctx, q.until.at) {
		if err != nil || r.Time.Before(q.since.at) {
			return list, false, err
		}
		if q.object != "" {
			r.Objects = slices.DeleteFunc(r.Objects, func(o string) bool { return !strings.HasPrefix(o, q.object) })
			r.Count = len(r.Objects)
		}
		byUser := strings.Contains(r.User, q.user) || strings.Contains(r.Claimed, q.user)
		if r.Count == 0 || !byUser || !strings.Contains(r.Action, q.action) || q.failed && r.Result != "failed" {
			continue
		}
		if q.limit > 0 && len(list) == q.limit {
			return list, true, nil
		}
		list = append(list, r)
	}
	return list, false, nil
}

func auditTable(list []ops.AuditRecord) rows[ops.AuditRecord] {
	return rows[ops.AuditRecord]{list: list, narrow: 8, name: func(r ops.AuditRecord) string { return r.Action },
		head: []string{"TIME", "USER", "PROOF", "FROM", "NODE", "ACTION", "OBJECT", "RESULT", "CLAIMED", "DETAIL", "ERROR"},
		cols: func(r ops.AuditRecord) []string {
			object := ""
			if len(r.Objects) > 0 {
				object = r.Objects[0]
			}
			if r.Count > 1 {
				object = strings.TrimSpace(fmt.Sprintf("%s (+%d more)", object, r.Count-1))
			}
			return []string{r.Time.Format(time.RFC3339), r.User, r.Proof, r.Address, string(r.Node), r.Action, object,
				r.Result, r.Claimed, r.Detail, r.Error}
		}}
}

// localUser is the identity that the command claims.
func localUser() string {
	name := fmt.Sprint("uid ", os.Getuid())
	if u, err := user.Current(); err == nil {
		name = u.Username
	}
	host, _ := os.Hostname() // the record also has the address
	return name + "@" + host
}
