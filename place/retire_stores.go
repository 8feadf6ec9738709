// SPDX-License-Identifier: Apache-2.0

package place

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/banyan-go/banyan/place/internal/store"
)

// A kind or process that moves between the database and a Store leaves its states behind, as after a rename. So each
// node records where it has kept them. A build is refused if it keeps them where no build has, unless it retires the
// other place. A rollback returns to a recorded place.

// The values of store.Name.Sort in store.Declared.Homes, where Name is an owner.
const (
	homeDatabase = "database"
	homeStore    = "store"
)

// homes returns where the build keeps the states of its saved owners.
func (n *naming) homes() (homes []store.Name) {
	for _, owner := range slices.Sorted(maps.Keys(n.declared)) {
		if d := n.declared[owner]; savedInDB(d) {
			homes = append(homes, store.Name{Sort: homeDatabase, Name: owner})
		} else if d.saving != unsaved {
			homes = append(homes, store.Name{Sort: homeStore, Name: owner})
		}
	}
	return homes
}

// eachMoved visits the owners whose states the build would not find. It returns the homes that the build has retired.
// Record those too, because 116a1a9d has not, and a rollback may return to them.
func (n *naming) eachMoved(ctx context.Context, nodes []store.Declared, visit lackVisitor) (left []store.Name, _ error) {
	var recorded []store.Name
	for _, node := range nodes {
		recorded = store.MergeNames(recorded, node.Homes)
	}
	for _, home := range n.homes() {
		if slices.Contains(recorded, home) {
			continue
		}
		former, moved, err := n.formerHome(ctx, home, recorded)
		if err != nil {
			return nil, err
		}
		name, _ := store.SplitOwner(home.Name)
		switch retire := former.Sort + "/" + name; {
		case !moved:
		case slices.Contains(n.retired, retire):
			left = append(left, former)
		default:
			visit(name, true, movedError(former, retire))
		}
	}
	return left, nil
}

// formerHome returns the alternative to a home that no node has recorded, and whether the states are there.
func (n *naming) formerHome(ctx context.Context, home store.Name, recorded []store.Name) (_ store.Name, moved bool, err error) {
	owner := home.Name
	if home.Sort == homeStore {
		moved, err = n.db.HasState(ctx, owner)
		return store.Name{Sort: homeDatabase, Name: owner}, moved, err
	}
	former := store.Name{Sort: homeStore, Name: owner}
	if !slices.Contains(recorded, former) {
		moved, err = n.db.WasSavedElsewhere(ctx, owner)
		return former, moved, err
	}
	// A Store cannot be listed, so it counts as used. States in the database show that this is a rollback.
	stored, err := n.db.HasState(ctx, owner)
	return former, !stored, err
}

func movedError(former store.Name, retire string) error {
	const remedy = "or declare place.Retire(%q), which deletes nothing"
	if former.Sort == homeDatabase {
		return fmt.Errorf("its states are in the database, but this build gives it a place.Store, where they would all "+
			"read as absent: remove the store, "+remedy, retire)
	}
	return fmt.Errorf("its states are in a place.Store, but this build keeps them in the database, where they would all "+
		"read as absent: pass the store again, "+remedy, retire)
}
