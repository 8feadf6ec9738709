// SPDX-License-Identifier: Apache-2.0

package store

import (
	"context"
	"sync/atomic"

	"github.com/banyan-go/banyan/db"
)

// Most scans of a shard that starts are for families that it does not have. One read of its first rows answers them,
// because only the holder adds rows.

// These cover the fence and the marks of a shard that has no work.
const (
	surveyRows  = 8
	surveyBytes = 1 << 10
)

// families is what a holder knows of the families of its shard.
type families struct {
	turn chan struct{} // has an element during the survey
	// present has a bit for each family that the survey has seen, or that the holder has begun to write. Families may
	// share a bit.
	present atomic.Uint64
	// end is the family in which the survey has stopped, or nil before it.
	end atomic.Pointer[string]
}

func familyBit(family string) uint64 { return 1 << (hash(family) % 64) }

func (f *families) add(rows []Row) {
	for _, row := range rows {
		f.present.Or(familyBit(row.Key.Family))
	}
}

// lacks reports whether the shard certainly has no row in the family of k.
func (r *dbRows) lacks(ctx context.Context, k Key) (bool, error) {
	if k.isShared() || !r.exclusive {
		return false, nil
	}
	f := &r.families
	if f.end.Load() == nil {
		if k.scansAlone() {
			return false, nil
		}
		if err := r.survey(ctx); err != nil {
			return false, err
		}
	}
	return k.Family < *f.end.Load() && f.present.Load()&familyBit(k.Family) == 0, nil
}

func (r *dbRows) survey(ctx context.Context) error {
	f := &r.families
	select {
	case f.turn <- struct{}{}:
		defer func() { <-f.turn }()
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	if f.end.Load() != nil {
		return nil
	}
	if err := r.acquire(ctx); err != nil {
		return err
	}
	end := familyState // states can be large
	within := db.Within(r.id.key(Key{}), r.id.key(Key{Family: end}))
	rows, err := r.readShared(ctx, within, pageLimit{surveyRows, surveyBytes})
	if err != nil {
		return err
	}
	f.add(rows)
	if len(rows) == surveyRows || sizeOfRows(rows) > surveyBytes {
		end = rows[len(rows)-1].Key.Family
	}
	f.end.Store(&end)
	return nil
}
