// SPDX-License-Identifier: Apache-2.0

package erlio

import (
	"bufio"
	"context"
	"errors"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/etf"
	"github.com/banyan-go/banyan/internal/guard"
)

// Config says where a Leader writes and reads.
type Config struct {
	// Out takes what is printed; nil discards it. Writes come one at a time; while one blocks, who prints waits.
	Out io.Writer
	// In is read as UTF-8, line by line, when somebody asks; nil is at its end. It belongs to the Leader, which closes it at
	// its end if it is an io.Closer: a Read that does not return keeps a goroutine.
	In io.Reader
	// Controls lets the control characters of other nodes through: they can colour a terminal, and do worse to it. By
	// default Out gets U+FFFD for all but line ends and tabs. What processes of this node print goes out as it is.
	Controls bool
	// Latin1 writes characters beyond Latin-1 as \x{3B1}, and the others as one byte each. Otherwise Out gets UTF-8.
	Latin1 bool
	// Columns and Rows answer io:columns and io:rows; 0 is {error, enotsup}.
	Columns, Rows int
	// MaxText is how many bytes one request may print, 16 MiB by default.
	MaxText int
	// MaxLine is how many bytes a line read may have, 1 MiB by default: longer ones come in pieces.
	MaxLine int
	// MaxWaiting is how many requests to read may wait, 1000 by default; more are answered {error, enomem}.
	MaxWaiting int
}

func (c Config) withDefaults() Config {
	set := func(v *int, d int) {
		if *v <= 0 {
			*v = d
		}
	}
	set(&c.MaxText, 16<<20)
	set(&c.MaxLine, 1<<20)
	set(&c.MaxWaiting, 1000)
	return c
}

// Leader is a group leader: a server for Erlang's I/O protocol. Make one with banyan.Spawn(node, New(config)).
type Leader struct {
	cfg     Config
	node    *banyan.Node
	waiting *queue // to the reader; nil until somebody reads
	// watched are those who have asked for input: what waits for them is dropped when they end.
	watched map[banyan.PID]bool

	out  sync.Mutex   // held while cfg.Out writes
	late atomic.Int32 // replies that wait for room in a link

	mu     sync.Mutex // of the options, which the reader needs too
	binary bool       // text is given as binaries
	latin1 bool       // the encoding of Out
	in     *bufio.Reader
}

// request is an {io_request, From, ReplyAs, Request}.
type request struct {
	*Leader
	from banyan.PID
	as   any
	req  any
}

// New makes the constructor of a Leader, for banyan.Spawn or a supervisor. With banyan.Name("user") it is this node's
// standard output for all that have no other group leader.
func New(cfg Config) func(context.Context, *banyan.Self) (*Leader, error) {
	return func(_ context.Context, self *banyan.Self) (*Leader, error) {
		l := &Leader{cfg: cfg.withDefaults(), node: self.Node(), latin1: cfg.Latin1}
		if cfg.In != nil {
			l.in = bufio.NewReader(cfg.In)
		}
		return l, nil
	}
}

// Info serves {io_request, From, ReplyAs, Request}; all else is ignored, as by Erlang's group leaders.
func (l *Leader) Info(self *banyan.Self, m any) error {
	if d, ok := m.(banyan.Down); ok && l.watched[d.PID] {
		delete(l.watched, d.PID)
		l.waiting.drop(d.PID)
		return nil
	}
	t, ok := m.(etf.Tuple)
	if !ok || len(t) != 4 || t[0] != etf.Atom("io_request") {
		return nil
	}
	from, ok := t[1].(banyan.PID)
	if !ok {
		return nil
	}
	r := request{l, from, t[2], t[3]}
	if !reads(r.req) {
		l.reply(self, r, r.serve(r.req, 0))
		return nil
	}
	if l.waiting == nil {
		l.waiting, l.watched = newQueue(l.cfg.MaxWaiting), make(map[banyan.PID]bool)
		go l.read(l.waiting)                               // until the queue is closed
		context.AfterFunc(self.Context(), l.waiting.close) // a kill calls no Terminate
	}
	if !l.waiting.add(r) {
		l.reply(self, r, failed(etf.Atom("enomem")))
		return nil
	}
	if !l.watched[from] {
		l.watched[from] = true
		self.Monitor(from)
	}
	return nil
}

// Terminate ends the reader.
func (l *Leader) Terminate(_ *banyan.Self, _ error) {
	if l.waiting != nil {
		l.waiting.close()
	}
	if c, ok := l.cfg.In.(io.Closer); ok {
		_ = c.Close() // it was for reading
	}
}

// Inspect shows the options.
func (l *Leader) Inspect() any {
	return map[banyan.Atom]any{"options": l.options(), "waiting": l.waiting.len(), "columns": l.cfg.Columns, "rows": l.cfg.Rows}
}

// read serves what reads, one at a time. In, Out and the log are the user's: one that panics fails the request.
func (l *Leader) read(waiting *queue) {
	ctx := l.node.Context(context.Background())
	for {
		r, ok := waiting.next()
		if !ok {
			return
		}
		_ = guard.Call(func() {
			v := failed(etf.Atom("eio"))
			_ = guard.Call(func() { v = r.serve(r.req, 0) })
			l.reply(ctx, r, v)
		})
	}
}

// replyWait is how long a reply waits for room on the link to its node.
const replyWait = 5 * time.Second

// maxLate is how many replies wait for room at a time. Who has asked waits for his, so it is that many processes.
const maxLate = 1000

// reply answers. Behind a full link the Leader does not wait: others want to print.
func (l *Leader) reply(ctx context.Context, r request, v any) {
	answer := etf.Tuple{etf.Atom("io_reply"), r.as, v}
	err := banyan.Send(banyan.NoWait(ctx), r.from, answer)
	if errors.Is(err, banyan.ErrLinkFull) && l.reserveLate() {
		go func() {
			defer l.late.Add(-1)
			ctx, cancel := context.WithTimeout(l.node.Context(context.Background()), replyWait)
			defer cancel()
			l.replied(r, banyan.Send(banyan.NoConnect(ctx), r.from, answer))
		}()
		return
	}
	l.replied(r, err)
}

// reserveLate counts one more reply that waits; false if there are too many.
func (l *Leader) reserveLate() bool {
	if l.late.Add(1) <= maxLate {
		return true
	}
	l.late.Add(-1)
	return false
}

func (l *Leader) replied(r request, err error) {
	if err != nil {
		l.node.Logger().Debug("io reply is lost", "to", r.from.String(), "error", err)
	}
}

// failed is the reply {error, Reason}.
func failed(reason any) any { return etf.Tuple{etf.Atom("error"), reason} }
