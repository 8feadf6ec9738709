// SPDX-License-Identifier: Apache-2.0

package launch

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/banyan-go/banyan/cmd/banyan/internal/demo/index"
)

// Options say what to run.
type Options struct {
	Dir     string // the tree to index
	Nodes   int    // at the beginning: 2 to 9
	Script  string // "" or Failover
	Seed    uint64 // of the script's choices
	HTTP    string // where the status page listens; "" none
	Shards  int
	Workers int // on each node
	Readers int // on each node
	// Least is how long the job is to take at least, so that there is time to watch and to kill. 0: full speed.
	Least time.Duration
	// Sick makes the nodes ill. Metrics has each serve its metrics and its health.
	Sick, Metrics bool
	// Cure is when the nodes are well again; 0: never.
	Cure time.Duration
	// Index is where the index is left in the end; "" nowhere.
	Index string
	// Logs is a directory in which the nodes' logs are left; "": they are only kept after a failure.
	Logs string
	// In is read for commands, nil none. Out is where all is told; Terminal: it is one.
	In       io.Reader
	Out      io.Writer
	Terminal bool
	// Command starts this program; the word demo-node is added. Default: this executable.
	Command []string
	// Env is added to the environment of the children.
	Env []string
}

// Failover is the script that kills one node after another and fails unless the result is right all the same.
const Failover = "failover"

// maxNodes is how many nodes there may be: each has a key.
const maxNodes = 9

// restartAfter is how long a killed node stays away.
const restartAfter = 2 * time.Second

// Validate lists everything that is wrong with o.
func (o Options) Validate() error {
	var errs []error
	bad := func(format string, args ...any) { errs = append(errs, fmt.Errorf(format, args...)) }
	if o.Nodes < 2 || o.Nodes > maxNodes {
		bad("%d nodes: want 2 to %d", o.Nodes, maxNodes)
	}
	if o.Script != "" && o.Script != Failover {
		bad("unknown script %q: want %s", o.Script, Failover)
	}
	if o.Shards < 1 || o.Workers < 1 || o.Readers < 1 || o.Shards > 1024 || o.Workers > 64 || o.Readers > 64 {
		bad("%d shards, %d workers, %d readers: want 1 to 1024, 64 and 64", o.Shards, o.Workers, o.Readers)
	}
	if o.Least < 0 {
		bad("invalid --least %v: must not be negative", o.Least)
	}
	if o.Cure < 0 || o.Cure > 0 && !o.Sick {
		bad("removing faults after %v needs --sick", o.Cure)
	}
	if info, err := os.Stat(o.Dir); err != nil {
		bad("the directory to index: %w", err)
	} else if !info.IsDir() {
		bad("%s is not a directory: give the root of a tree of text files", o.Dir)
	} else if err := index.Check(o.Dir); err != nil {
		bad("%w", err)
	} else if logs := cmp.Or(o.Logs, os.TempDir()); index.Holds(o.Dir, logs) {
		bad("log directory %s is inside the directory to index (%s): choose another with --logs", logs, o.Dir)
	} else if index.Holds(o.Dir, os.TempDir()) {
		bad("temporary files go to %s, which is in the tree to index (%s): set TMPDIR to another directory", os.TempDir(), o.Dir)
	}
	return errors.Join(errs...)
}

// prepare fills in what is left open.
func (o *Options) prepare() error {
	if err := o.Validate(); err != nil {
		return err
	}
	dir, err := filepath.Abs(o.Dir)
	if err != nil {
		return err
	}
	o.Dir = dir
	if o.Logs != "" {
		if err := os.MkdirAll(o.Logs, 0o755); err != nil {
			return fmt.Errorf("the directory for logs: %w", err)
		}
	}
	if o.Index != "" {
		if _, err := os.Stat(filepath.Dir(o.Index)); err != nil {
			return fmt.Errorf("the directory for --index: %w: create it, or choose another file", err)
		}
	}
	if len(o.Command) == 0 {
		exe, err := os.Executable()
		if err != nil {
			return fmt.Errorf("locating the executable to start nodes: %w", err)
		}
		o.Command = []string{exe}
	}
	return nil
}
