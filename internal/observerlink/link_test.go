// SPDX-License-Identifier: Apache-2.0

//go:build unix

package observerlink

import (
	"io"
	"os"
	"path/filepath"
	"testing"
)

func TestSecretGoesOnlyToATerminalThatIsNoLog(t *testing.T) {
	open := func(path string, flag int) *os.File {
		f, err := os.OpenFile(path, os.O_WRONLY|flag, 0o600)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = f.Close() })
		return f
	}
	dir := t.TempDir()
	tty := open("/dev/zero", 0) // a character device, like a terminal
	null := open(os.DevNull, 0)
	file := open(filepath.Join(dir, "log"), os.O_CREATE)
	ttyLink := filepath.Join(dir, "1") // like /proc/1/fd/1
	if err := os.Symlink(tty.Name(), ttyLink); err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct {
		parent         int
		log            string
		stderr, stdout *os.File
		want           io.Writer
	}{
		"a shell":                         {100, filepath.Join(dir, "missing"), tty, tty, tty},
		"a shell that redirects the log":  {100, os.DevNull, file, tty, tty},
		"a shell in a container":          {100, file.Name(), tty, tty, tty},
		"a container's main process":      {0, "", tty, tty, nil},
		"the child of a container's init": {1, "", tty, tty, nil},
		"a container's script":            {7, ttyLink, tty, tty, nil},
		"redirected outputs":              {100, "", file, null, nil},
	} {
		if got := terminalOf(c.parent, []string{c.log}, c.stderr, c.stdout); got != c.want {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}
