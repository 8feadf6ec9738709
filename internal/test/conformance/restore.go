// SPDX-License-Identifier: Apache-2.0

package conformance

import (
	"bytes"

	"github.com/banyan-go/banyan/place"
)

// restoreKeys overwrites or deletes the accounts, and restores them from a backup.
func (c *Cluster) restoreKeys() {
	ctx, at := c.On(0), place.At(c.Nodes[1].Node.Name())
	var backup bytes.Buffer
	Check(c.t, c.Nodes[0].DB.Backup(ctx, &backup))
	Check(c.t, together(accounts, func(i int) error {
		if i%3 == 0 {
			return at.Delete(ctx, "account", account(i))
		}
		_, err := at.Set(ctx, "account", account(i), []byte("{}"), place.AnyVersion)
		return err
	}))
	for e, err := range place.ReadBackup(&backup, "account", nil) {
		Check(c.t, err)
		_, err = at.Restore(ctx, e, place.RestoreOptions{})
		Check(c.t, err)
	}
}
