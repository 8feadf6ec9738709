// SPDX-License-Identifier: Apache-2.0

package launch

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/cmd/banyan/internal/demo/mapreduce"
	"github.com/banyan-go/banyan/dist"
	"github.com/banyan-go/banyan/internal/backoff"
	"github.com/banyan-go/banyan/internal/freeport"
)

// ErrInterrupted reports that the user has stopped the run.
var ErrInterrupted = errors.New("interrupted: all nodes are stopped")

const (
	pollInterval = 100 * time.Millisecond
	pollTimeout  = time.Second
)

// launcher is one run of the demo.
type launcher struct {
	options Options
	dir     string     // temporary
	config  nodeConfig // without the fields that differ between nodes
	script  *script    // nil without Options.Script
	began   time.Time

	running context.Context // nodes are killed when it is done
	stop    context.CancelCauseFunc
	keepers sync.WaitGroup // a goroutine for each node

	mu     sync.Mutex // for the terminal, the status page and the keepers
	status status
	screen screen
}

// Run runs the demo until the job is finished, or returns ErrInterrupted when ctx is done. It returns nil if the index
// of the nodes equals the sequential one.
func Run(ctx context.Context, o Options) error {
	if err := o.prepare(); err != nil {
		return err
	}
	ctx, release := handleTerminalSignals(ctx)
	defer release()
	dir, err := os.MkdirTemp("", "banyan-demo-")
	if err != nil {
		return err
	}
	l := &launcher{options: o, dir: dir, began: time.Now(), screen: screen{w: o.Out, terminal: o.Terminal}}
	l.status = status{Dir: o.Dir, Job: mapreduce.Progress{Phase: mapreduce.Starting}}
	l.running, l.stop = context.WithCancelCause(ctx)
	err = l.run(ctx)
	if ctx.Err() != nil {
		err = ErrInterrupted
	}
	if err != nil && !errors.Is(err, ErrInterrupted) {
		l.say("the nodes' logs and indexes are in " + dir)
		return err
	}
	return errors.Join(err, os.RemoveAll(dir))
}

func (l *launcher) run(ctx context.Context) error {
	defer l.stopNodes()
	if err := l.configure(); err != nil {
		return err
	}
	transport := dist.New(dist.Config{Cookie: l.config.Cookie, Names: unlisted{&dist.EPMD{Port: l.config.EPMDPort}}})
	guest, err := banyan.Start("banyan_page@127.0.0.1", banyan.WithTransport(transport),
		banyan.WithLogger(slog.New(slog.DiscardHandler)))
	if err != nil {
		return err
	}
	defer guest.Stop(context.Background())
	if l.options.HTTP != "" {
		stopPage, err := l.servePage(guest)
		if err != nil {
			return err
		}
		defer stopPage()
	}
	for range l.options.Nodes {
		if _, err := l.add(""); err != nil {
			return err
		}
	}
	if l.options.In != nil {
		go l.readCommands()
	}
	if err := l.watch(guest.Context(l.running)); err != nil {
		return err
	}
	l.stopNodes() // they would slow the sequential run down
	return l.verify(ctx)
}

// unlisted finds nodes without registering, because the port mapper runs in a node that has not started yet.
type unlisted struct{ dist.Names }

func (unlisted) Register(context.Context, string, uint16, bool) (uint32, func(), error) {
	return 0, func() {}, nil
}

func (l *launcher) configure() error {
	o := l.options
	port, err := freeport.Find()
	if err != nil {
		return fmt.Errorf("find a port for the port mapper: %w", err)
	}
	l.config = nodeConfig{Cookie: rand.Text(), EPMDPort: port, Sick: o.Sick, Cure: o.Cure}
	l.config.Job = mapreduce.Config{
		Dir:     o.Dir,
		OutDir:  l.dir,
		Nodes:   o.Nodes,
		Workers: o.Workers,
		Readers: o.Readers,
		Shards:  o.Shards,
		Least:   o.Least,
	}
	cookieFile := filepath.Join(l.dir, "cookie")
	l.say("indexing      " + o.Dir)
	l.say(fmt.Sprintf("inspect       banyan node ls --node %s --epmd-port %d --cookie-file %s", string(nodeName(0)), port, cookieFile))
	if o.Script != "" {
		l.say(fmt.Sprintf("script        %s, seed %d (replay with --seed %[2]d)", o.Script, o.Seed))
		l.script = newScript(o.Seed, o.Nodes)
	}
	return os.WriteFile(cookieFile, []byte(l.config.Cookie), 0o600)
}

// watch shows the progress and plays the script until the job is finished.
func (l *launcher) watch(ctx context.Context) error {
	for {
		if !backoff.Sleep(ctx, pollInterval) {
			return context.Cause(l.running)
		}
		l.poll(ctx)
		s := l.snapshot()
		if s.Job.Phase == mapreduce.Done || s.Job.Phase == mapreduce.Failed {
			return nil
		}
		if l.script == nil {
			continue
		}
		if victim := l.script.step(s.situation(time.Now())); victim >= 0 {
			if err := l.kill(victim, "the script"); err != nil {
				return err
			}
		}
	}
}

func (l *launcher) poll(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, pollTimeout)
	defer cancel()
	var names []banyan.Atom
	for _, n := range l.snapshot().Nodes {
		if n.Started {
			names = append(names, n.Name)
		}
	}
	answers := map[banyan.Atom]mapreduce.Progress{}
	for answer := range mapreduce.Poll(ctx, names) {
		if answer.Err == nil {
			answers[answer.Node] = answer.Value
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	known := l.status.Job.Error
	l.status.update(answers, time.Now())
	if failure := l.status.Job.Error; failure != "" && failure != known {
		l.announce("the coordinator retries after an error: " + failure)
	}
	l.screen.progress(l.status, time.Now())
}

func (l *launcher) snapshot() status {
	l.mu.Lock()
	defer l.mu.Unlock()
	s := l.status
	s.Nodes = slices.Clone(s.Nodes)
	return s
}

func (l *launcher) say(line string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.screen.say(line)
}

// announce shows an event in the terminal and on the status page. The caller holds mu.
func (l *launcher) announce(event string) {
	l.screen.say(event)
	older := l.status.Events[:min(len(l.status.Events), maxEvents-1)]
	l.status.Events = append([]string{time.Now().Format("15:04:05.0 ") + event}, older...)
}
