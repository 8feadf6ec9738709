// SPDX-License-Identifier: Apache-2.0

package boot

import (
	"os"
	"strings"
	"testing"
)

func TestEachNodeOnANetworkHasItsOwnMemberFile(t *testing.T) {
	cache := t.TempDir()
	for _, name := range []string{"XDG_CACHE_HOME", "HOME", "LocalAppData"} {
		t.Setenv(name, cache)
	}
	if file := memberFile("game", "a@127.0.0.1"); file != "" {
		t.Errorf("a node on loopback has %s", file)
	}
	for _, n := range [][2]string{{"game", "a@10.0.0.1"}, {"game", "b@10.0.0.1"}, {"../chat", "a@10.0.0.1"}} {
		file := memberFile(n[0], n[1])
		if _, err := os.Stat(file); err == nil || !strings.HasPrefix(file, cache) {
			t.Fatalf("%v has the file %q", n, file)
		}
		if err := os.WriteFile(file, nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
}
