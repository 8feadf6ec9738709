// SPDX-License-Identifier: Apache-2.0

package twophase

import (
	"context"
	"slices"

	"github.com/banyan-go/banyan/db/internal/host"
	"github.com/banyan-go/banyan/db/internal/txn"
)

// Reading is what one attempt at a transaction has confirmed. The zero value has confirmed nothing.
//
// Its first quorum read also covers groups that the attempt may read next. If all views of the attempt are at indexes
// which that read has found current, they are of one moment, and need no validation.
type Reading struct {
	groups []confirmation
	rounds int
}

type confirmation struct {
	host.Confirmed      // Current is set only by the first round
	here           bool // see Shard.Confirm
}

func (r *Reading) find(group uint64) (confirmation, bool) {
	for _, c := range r.groups {
		if c.Group == group {
			return c, true
		}
	}
	return confirmation{}, false
}

// Has reports whether a group is confirmed.
func (r *Reading) Has(group uint64) bool {
	_, ok := r.find(group)
	return ok
}

// Here reports whether a confirmed group is to be read in the replica on this node.
func (r *Reading) Here(group uint64) bool {
	c, _ := r.find(group)
	return c.here
}

// Index returns what a view of a confirmed group must have applied, or 0 if its leader has confirmed it.
func (r *Reading) Index(group uint64) uint64 {
	c, _ := r.find(group)
	return c.Index
}

// IsCurrent reports whether the state of a group at an index is that of the moment of the first quorum read.
func (r *Reading) IsCurrent(group, index uint64) bool {
	c, _ := r.find(group)
	return c.Current && c.Index == index
}

// ConfirmAll confirms the needed groups at once, unless r has them. It confirms as many of the others as is cheap.
func (c *Coordinator) ConfirmAll(ctx context.Context, r *Reading, needed, others []uint64) error {
	needed = r.without(needed)
	if len(needed) == 0 {
		return nil
	}
	// An attempt that needs a second round reads several groups while they are written. It would need one for each.
	confirmed := c.ReadQuorum(ctx, host.QuorumRead{Needed: needed, Others: r.without(others), AwaitOthers: r.rounds > 0})
	r.groups = slices.Grow(r.groups, len(confirmed))
	for _, found := range confirmed {
		found.Current = found.Current && r.rounds == 0
		r.groups = append(r.groups, confirmation{found, true})
	}
	r.rounds++
	return c.confirmAtLeaders(ctx, r, r.without(needed))
}

// without returns the groups that r does not have. It does not change its argument.
func (r *Reading) without(groups []uint64) []uint64 {
	switch {
	case !slices.ContainsFunc(groups, r.Has):
		return groups
	case len(groups) == 1:
		return nil
	}
	return slices.DeleteFunc(slices.Clone(groups), r.Has)
}

func (c *Coordinator) confirmAtLeaders(ctx context.Context, r *Reading, groups []uint64) (err error) {
	if len(groups) == 0 {
		return nil
	}
	found := make([]confirmation, len(groups))
	confirm := func(ctx context.Context, i int) error {
		s, err := c.Shard(groups[i])
		if err == nil {
			found[i].Group = groups[i]
			found[i].here, err = c.Confirm(ctx, s)
		}
		return err
	}
	if len(groups) == 1 {
		err = confirm(ctx, 0)
	} else {
		err = c.Each(ctx, len(groups), confirm)
	}
	if err == nil {
		r.groups = append(r.groups, found...)
	}
	return err
}

// Validate finds out whether what was read in all groups was there at one moment, without an entry in any log. It was,
// if it has not changed up to a confirmation that began after the last read.
func (c *Coordinator) Validate(ctx context.Context, parts []Part) (txn.Outcome, error) {
	groups := make([]uint64, len(parts))
	for i, p := range parts {
		groups[i] = p.Group
	}
	var r Reading
	if err := c.ConfirmAll(ctx, &r, groups, nil); err != nil {
		return txn.Outcome{}, err
	}
	return c.each(ctx, parts, func(ctx context.Context, p Part) (txn.Outcome, error) {
		e := *p.Entry
		e.Kind, e.Commit = txn.KindCommit, len(parts) > 1
		seen, err := p.Shard.Consult(ctx, r.Here(p.Group), &e)
		if err != nil || seen.Verdict != txn.Committed {
			return seen.Outcome, err
		}
		return c.Undecided(ctx, p.Group, seen.Holders)
	})
}
