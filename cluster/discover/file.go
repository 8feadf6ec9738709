// SPDX-License-Identifier: Apache-2.0

package discover

import (
	"context"
	"errors"
	"fmt"
	"hash/fnv"
	"io"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/banyan-go/banyan/internal/align"
	"github.com/banyan-go/banyan/internal/textfile"
)

const (
	// lookEvery is how often files are looked at, after a first second in which it is more often. Polling works on every file system, and one file a second costs nothing.
	lookEvery = time.Second
	// maxFile is how much of a file is read.
	maxFile = 1 << 20
	// maxFiles is how many files of a directory are.
	maxFiles = 4096
)

// File is a path of a file with addresses, separated by lines, commas, semicolons or spaces; the rest of a line after
// # is a comment. It is read again when it changes, and may appear later. It should be replaced by renaming, but half
// a file does no harm.
type File string

// Discover finds what the file has, until ctx ends, or the file has something that can be no address: that is an error.
// The others are found, also then. A file that is there and cannot be read is an error too.
func (f File) Discover(ctx context.Context, found func([]string)) error {
	last := ""
	return poll(ctx, lookEvery, align.Until, func() error {
		text, err := read(string(f))
		if err != nil || text == last {
			return unlessMissing(err)
		}
		last = text
		addrs := split(text)
		found(addrs)
		return check(string(f), addrs)
	})
}

// unlessMissing is err, unless that is of a file that may come yet.
func unlessMissing(err error) error {
	if err == nil || errors.Is(err, os.ErrNotExist) {
		return nil
	}
	return fmt.Errorf("discover: %w", err)
}

// Dir is a directory in which each node of a machine, or of a shared file system, leaves its address in a file of its own. It must
// be there. Files of nodes that have died do no harm.
type Dir string

// Discover finds the addresses that others have left, until ctx ends.
func (d Dir) Discover(ctx context.Context, found func([]string)) error {
	var addrs []string
	var changed time.Time // the directory had last, when addrs was read
	polls := 0
	return poll(ctx, lookEvery, align.Until, func() error {
		dir, err := os.Open(string(d))
		if err != nil {
			return unlessMissing(err)
		}
		defer dir.Close()
		// The time of a directory may be coarse or cached, and misses a file that is changed in place.
		const settled, rereadEvery = 5 * time.Second, 10
		info, err := dir.Stat()
		polls++
		if err == nil && info.ModTime().Equal(changed) && time.Since(changed) > settled && polls%rereadEvery != 0 {
			found(slices.Clone(addrs))
			return nil
		}
		if err == nil {
			changed = info.ModTime()
		}
		names, _ := dir.Readdirnames(maxFiles) // what was read before an error is as good as any
		addrs = nil
		for _, name := range names {
			if filepath.Ext(name) != ".addr" {
				continue
			}
			if text, err := read(filepath.Join(string(d), name)); err == nil {
				addrs = append(addrs, split(text)...)
			}
		}
		found(slices.Clone(addrs))
		return nil
	})
}

// Announce leaves addr in the directory, and takes it away when ctx ends.
func (d Dir) Announce(ctx context.Context, addr string) error {
	h := fnv.New64a()
	io.WriteString(h, addr)
	path := filepath.Join(string(d), fmt.Sprintf("%016x.addr", h.Sum64()))
	tmp := path + ".tmp"
	if err := os.WriteFile(tmp, []byte(addr+"\n"), 0o644); err != nil {
		return fmt.Errorf("discover: %w", err)
	}
	if err := os.Rename(tmp, path); err != nil {
		os.Remove(tmp)
		return fmt.Errorf("discover: %w", err)
	}
	<-ctx.Done()
	os.Remove(path)
	return nil
}

func read(path string) (string, error) {
	f, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer f.Close()
	b, err := io.ReadAll(io.LimitReader(f, maxFile))
	if err != nil {
		return "", err
	}
	text, err := textfile.Decode(b)
	if err != nil {
		return "", fmt.Errorf("%s: %w", path, err)
	}
	return text, nil
}

// every does it now, soon again, and then each d, until ctx ends or it fails. Nodes that are started together look before the others have come.
func every(ctx context.Context, d time.Duration, do func() error) error {
	return poll(ctx, d, func(pause time.Duration) time.Duration { return pause }, do)
}

// poll is every with a function that turns each pause into the time to wait.
func poll(ctx context.Context, d time.Duration, wait func(time.Duration) time.Duration, do func() error) error {
	pause := min(50*time.Millisecond, d)
	t := time.NewTimer(pause)
	defer t.Stop()
	for {
		if err := do(); err != nil {
			return err
		}
		select {
		case <-t.C:
		case <-ctx.Done():
			return nil
		}
		pause = min(2*pause, d)
		t.Reset(wait(pause))
	}
}
