// SPDX-License-Identifier: Apache-2.0

package boot

import (
	"flag"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/observerlink"
	"github.com/banyan-go/banyan/internal/test/harness"
	"github.com/banyan-go/banyan/observer"
)

func TestObserverFlag(t *testing.T) {
	group := harness.New(t)
	harness.SetHome(t, group.Dir)
	address := fmt.Sprint("127.0.0.1:", group.Port())
	args := []string{"-node", "a", "-cluster", "test", "-epmd", fmt.Sprint(group.Port()), "-observer", address}
	c, options := parseFlags(flag.NewFlagSet("", flag.PanicOnError), args)
	harness.Check(t, serve(c, options, func(self *banyan.Self) error {
		secret := observerlink.Of(self.Node())[0].Secret
		for token, want := range map[string]int{secret: http.StatusOK, "": http.StatusForbidden} {
			request, err := http.NewRequestWithContext(t.Context(), "GET", "http://"+address+"/tree", nil)
			if err != nil {
				return err
			}
			request.Header.Set("Authorization", "Bearer "+token)
			response, err := http.DefaultClient.Do(request)
			if err != nil {
				return err
			}
			response.Body.Close()
			if response.StatusCode != want {
				return fmt.Errorf("status %d, want %d", response.StatusCode, want)
			}
		}
		return banyan.ErrNormal
	}))

	options.observer = "4040"
	err := serve(c, options, func(*banyan.Self) error { return banyan.ErrNormal })
	if err == nil || !strings.Contains(err.Error(), "-observer needs") {
		t.Errorf("a port without a colon: %v", err)
	}
}

func TestAdminRoleFlag(t *testing.T) {
	_, options := parseFlags(flag.NewFlagSet("", flag.ContinueOnError), []string{"-admin-role", "inspector"})
	if options.role != observer.Inspector {
		t.Errorf("the role is %v", options.role)
	}
	if options.setRole("root") == nil {
		t.Error("an unknown role is accepted")
	}
}
