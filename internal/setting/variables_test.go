// SPDX-License-Identifier: Apache-2.0

package setting

import (
	"fmt"
	"io/fs"
	"os"
	"regexp"
	"runtime"
	"strings"
	"testing"
)

func TestUnknownVariables(t *testing.T) {
	for short, want := range map[string]string{
		"DATA_DIR":     "mean BANYAN_DATA?",
		"DATADIR":      "mean BANYAN_DATA?",
		"data":         "mean BANYAN_DATA?",
		"DATA ":        "mean BANYAN_DATA?",
		"BACKUPS_DIR":  "mean BANYAN_BACKUP_DIR?",
		"COOKIE":       "mean BANYAN_COOKIE_FILE?",
		"EPMD":         "mean BANYAN_EPMD_PORT?",
		"POSTGRES_URL": "mean BANYAN_POSTGRES?",
		"HTTP_PORT":    "mean BANYAN_HTTP?",
		"STRIPE_KEY":   "rename it if it is your own",
	} {
		got := fmt.Sprint(CheckVariables([]string{"HOME=/", prefix + short + "=swordfish"}))
		if !strings.Contains(got, want) || strings.Contains(got, "swordfish") {
			t.Errorf("%s: got %s, want %s", short, got, want)
		}
	}
}

func TestMisspeltPrefix(t *testing.T) {
	for _, name := range []string{"banyan_data", "Banyan_Data", "BANYAN-DATA", "banyan.data", " BANYAN_DATA", "export BANYAN_DATA"} {
		if runtime.GOOS == "windows" && strings.EqualFold(name, "BANYAN_DATA") {
			continue
		}
		if got := fmt.Sprint(CheckVariables([]string{name + "=/data"})); !strings.Contains(got, "mean BANYAN_DATA?") {
			t.Errorf("%q: got %s", name, got)
		}
		if err := CheckVariables([]string{name + "=/data", "BANYAN_DATA=/data", "banyan_home=/opt"}); err != nil {
			t.Errorf("%q alongside the right name: %v", name, err)
		}
	}
}

func TestOrdinaryVariables(t *testing.T) {
	environ := []string{prefix + "DATA_DIR=", "BANYANS=1"}
	for _, service := range []string{"", "NODES_", "EPMD_"} {
		for entry := range strings.FieldsSeq(`SERVICE_HOST=10.96.0.7 SERVICE_PORT=80 SERVICE_PORT_HTTP_ALT=80
			PORT=tcp://10.96.0.7:80 PORT_80_TCP=tcp://10.96.0.7:80 PORT_80_TCP_PROTO=tcp PORT_80_TCP_PORT=80
			PORT_7946_UDP_ADDR=10.96.0.7`) {
			environ = append(environ, prefix+service+entry)
		}
	}
	if err := CheckVariables(environ); err != nil {
		t.Error(err)
	}
}

// A node inherits the variables of the command, the tests and the scripts that start it.
func TestVariablesOfThisRepository(t *testing.T) {
	mistakes := map[string]bool{prefix + "DATA_DIR": true, prefix + "CHECK_STATE": true} // of tests and docs
	variable := regexp.MustCompile(`\b` + prefix + `[A-Z0-9_]*[A-Z0-9]\b`)
	source := regexp.MustCompile(`^\.ci/|\.(go|exs?|erl|sh|tmpl|ya?ml|md)$`)
	root := os.DirFS("../..")
	err := fs.WalkDir(root, ".", func(path string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && d.Name() == ".git":
			return fs.SkipDir
		case !d.Type().IsRegular() || !source.MatchString(path):
			return nil
		}
		text, err := fs.ReadFile(root, path)
		if err != nil || !strings.Contains(string(text), prefix) {
			return err
		}
		for _, name := range variable.FindAllString(string(text), -1) {
			if !mistakes[name] && CheckVariables([]string{name + "=1"}) != nil {
				t.Errorf("%s: a node would refuse %s: add it to internal/setting/variables.go", path, name)
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}
