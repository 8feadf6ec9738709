// SPDX-License-Identifier: Apache-2.0

package service

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/sysmon"
)

type panicking struct{}

func (panicking) Call(*cart, *banyan.Self) (int, error) { panic("a bug in this release") }

func TestWarningsOfABadRelease(t *testing.T) {
	t.Parallel()
	carts := place.Entities("cart", newCart, place.Transactional(), place.Shards(2))
	routes := func(*Service) http.Handler {
		mux := http.NewServeMux()
		mux.Handle("/cart/{user}", Handle(func(r *http.Request) (int, error) {
			return banyan.Call(r.Context(), carts.Of(r.PathValue("user")), panicking{})
		}))
		return mux
	}
	address, admin := free(t), free(t)
	n, err := Open(t.Context(), "shop", []string{"-data", t.TempDir(), "-cookie-file", writeFile(t, "a-secret-of-this-test"),
		"-port", portOf(free(t)), "-http", address, "-admin", admin, "-log-level", "error+1"}, carts, HTTP(routes))
	if err != nil {
		t.Fatal(err)
	}
	defer n.Close()
	get("http://" + address + "/missing")
	key := 0
	eventually(t, func() error {
		key++
		get(fmt.Sprint("http://", address, "/cart/", key))
		_, text := get("http://" + admin + "/metrics")
		for _, want := range []string{`alarms{kind="crashes repeatedly"} 1` + "\n", `alarms{kind="requests are failing"} 1`,
			`http_responses_total{code="404"} 1`, "http_shed_total 0", "disk_free_bytes ", "disk_size_bytes "} {
			if !strings.Contains(text, "\nbanyan_"+want) {
				return fmt.Errorf("no metric %s", want)
			}
		}
		if all := sysmon.Of(n.Node).Alarms(); !slices.ContainsFunc(all, func(a sysmon.Alarm) bool { return a.On == "place/cart" }) {
			return fmt.Errorf("no alarm for the kind: %v", all)
		}
		return n.Ready(t.Context())
	})
}

func TestExposedUsersFileIsRefused(t *testing.T) {
	needs.FileModes(t)
	users := writeFile(t, "ann operator 0123456789abcdef")
	for _, c := range []struct {
		mode          os.FileMode
		group, remedy string
	}{{0o600, "false", ""}, {0o440, "true", ""}, {0o440, "false", "-cookie-group"}, {0o644, "true", "chmod 400"}} {
		if err := os.Chmod(users, c.mode); err != nil {
			t.Fatal(err)
		}
		config, err := readSettings(nil, "-admin-auth", users, "-cookie-group="+c.group)
		if err != nil {
			t.Fatal(err)
		}
		_, err = config.users()
		if (err == nil) != (c.remedy == "") || !strings.Contains(fmt.Sprint(err), c.remedy) {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

func TestEventsAreNotBuffered(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	w := httptest.NewRecorder()
	Events(w, httptest.NewRequestWithContext(ctx, http.MethodGet, "/", nil), make(chan int))
	if w.Header().Get("X-Accel-Buffering") != "no" {
		t.Error(w.Header())
	}
}
