// SPDX-License-Identifier: Apache-2.0

package boot

import (
	"cmp"
	"testing"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/test/harness"
)

func TestPort(t *testing.T) {
	group := harness.New(t)
	harness.SetHome(t, group.Dir)
	port := group.Port()
	harness.Check(t, serve(Config{Name: "a", Cluster: "test", EPMDPort: group.Port()}, mainOptions{port: port}, func(self *banyan.Self) error {
		return cmp.Or(harness.Listens(port)(self), banyan.ErrNormal)
	}))
}
