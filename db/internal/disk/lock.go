// SPDX-License-Identifier: Apache-2.0

package disk

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"runtime"
	"strings"
)

// lockName is the file in a folder that its user has locked. It says who that is.
const lockName = "lock"

var (
	errLocked = errors.New("the lock is already held")
	errNoLock = errors.New("files cannot be locked here")
)

// Lock is a folder that this process alone uses.
type Lock struct{ file *os.File }

// LockFolder locks a folder, until Unlock or the end of the process. Pebble has a lock too, which knows the folder by
// how its path is written, and is lost when this process reads the file, as a backup does. Where files cannot be locked
// that one has to do.
func LockFolder(dir string) (*Lock, error) {
	f, err := os.OpenFile(filepath.Join(dir, lockName), os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	switch err := lockFile(f); {
	case errors.Is(err, errLocked):
		b, _ := io.ReadAll(io.LimitReader(f, 200)) // only for people
		return nil, errors.Join(fmt.Errorf("%s is open already, by %s: close it there first", dir, owner(string(b))), f.Close())
	case err != nil:
		return nil, f.Close()
	}
	host, _ := os.Hostname()
	if err := f.Truncate(0); err == nil {
		_, _ = fmt.Fprintf(f, "process %d on %s", os.Getpid(), host) // a full disk keeps nobody out
	}
	return &Lock{f}, nil
}

// owner reads who has a lock.
func owner(text string) string {
	host, _ := os.Hostname()
	text = strings.TrimSpace(text)
	switch text {
	case "":
		return "another process"
	case fmt.Sprintf("process %d on %s", os.Getpid(), host):
		return "this process"
	}
	return text
}

// Unlock gives the folder back. Without a lock there is nothing to do.
func (l *Lock) Unlock() error {
	if l == nil || l.file == nil {
		return nil
	}
	f := l.file
	l.file = nil
	return errors.Join(unlockFile(f), f.Close())
}

// Private creates directories that only this user can access, or closes them to others. It fails if it cannot close one
// that all users can access.
func Private(dirs ...string) error {
	for _, dir := range dirs {
		if err := makePrivate(dir, os.Chmod); err != nil {
			return err
		}
	}
	return nil
}

func makePrivate(dir string, chmod func(string, os.FileMode) error) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	info, err := os.Stat(dir)
	if err != nil || info.Mode().Perm()&0o077 == 0 || runtime.GOOS == "windows" { // which has no such modes
		return err
	}
	err = chmod(dir, 0o700) // only its owner may
	if err == nil {
		slog.Warn("db: other users of this machine could read the rows; the directory's mode is now 0700", "folder", dir)
		return nil
	}
	if isPublic(dir) { // the owner may have shared it with a group, as Kubernetes does with fsGroup
		return fmt.Errorf("all users of this machine can read the rows in %s: set the mode of that directory or of a parent "+
			"to 0700 or 0770, on a network share with the mount option dir_mode: %w", dir, err)
	}
	return nil
}

// isPublic reports whether all users can enter a directory.
func isPublic(dir string) bool {
	dir, err := filepath.Abs(dir)
	if err == nil {
		dir, err = filepath.EvalSymlinks(dir)
	}
	for ; err == nil; dir = filepath.Dir(dir) {
		if info, err := os.Stat(dir); err != nil || info.Mode().Perm()&0o001 == 0 {
			return false
		}
		if dir == filepath.Dir(dir) {
			return true
		}
	}
	return false
}
