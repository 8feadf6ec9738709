// SPDX-License-Identifier: Apache-2.0

package boot

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/test/harness"
	"github.com/banyan-go/banyan/supervisor"
)

// TestExitOfFirstProcess checks the error that decides the exit code of Main.
func TestExitOfFirstProcess(t *testing.T) {
	errBroken := errors.New("broken")
	fail := func(*banyan.Self) error { return errBroken }
	for name, c := range map[string]struct {
		run  func(*banyan.Self) error
		want error
	}{
		"an error":      {fail, errBroken},
		"a normal exit": {func(*banyan.Self) error { return banyan.ErrNormal }, nil},
		"a supervisor gives up": {func(self *banyan.Self) error {
			tree := supervisor.New("top", supervisor.OneForOne, supervisor.Process("p", fail))
			_, err := tree.Start(self, banyan.Linked())
			return err
		}, supervisor.ErrIntensity},
		"the program stops the node": {func(self *banyan.Self) error {
			go self.Node().Stop(context.Background()) // serve waits for the same stop
			return nil
		}, nil},
	} {
		t.Run(name, func(t *testing.T) {
			group := harness.New(t)
			harness.SetHome(t, group.Dir)
			err := serve(Config{Name: "a", Cluster: "test", EPMDPort: group.Port()}, mainOptions{}, c.run)
			if !errors.Is(err, c.want) {
				t.Errorf("got %v, want %v", err, c.want)
			}
		})
	}
}

func TestUnknownVariableStopsTheStart(t *testing.T) {
	t.Setenv("BANYAN_DATA_DIR", t.TempDir())
	if _, err := Start(t.Context(), Config{}); err == nil || !strings.Contains(err.Error(), "BANYAN_DATA_DIR") {
		t.Errorf("got %v", err)
	}
}
