// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/cluster/internal/gossip"
	"github.com/banyan-go/banyan/internal/guard"
	"github.com/banyan-go/banyan/internal/repeated"
)

const (
	// atOnce is how many addresses are tried at a time.
	atOnce = 3
	// stagger is how long addresses that do not answer hold up the next ones.
	stagger = 250 * time.Millisecond
	// lostTogether: members that were lost within this time are taken for one side of a split.
	lostTogether = time.Minute
	// resolveTime bounds the lookup of a name.
	resolveTime = 15 * time.Second
)

// discover starts all discoveries, and makes this node known by those that can.
func (c *Cluster) discover() {
	c.unanswered.Store(int64(len(c.cfg.Discovery)))
	for _, d := range c.cfg.Discovery {
		c.run(func() { c.runDiscovery(d) })
		if a, ok := d.(Announcer); ok {
			c.run(func() {
				c.tryOn("announcing this node's address failed", d, func() error { return a.Announce(c.ctx, c.g.Addr()) })
			})
		}
	}
}

// runDiscovery runs a discovery until this node stops. Its first result, error or return counts as its answer.
func (c *Cluster) runDiscovery(d Discovery) {
	answered := sync.OnceFunc(func() {
		c.unanswered.Add(-1)
		poke(c.nudged)
	})
	c.tryOn("discovery failed", d, func() error {
		defer answered()
		return d.Discover(c.ctx, func(addrs []string) {
			c.found(addrs)
			c.noteSeeds(d, addrs)
			answered()
		})
	})
}

// userTime is how long the end waits for users' code whose context has ended.
const userTime = 100 * time.Millisecond

// tryOn does something of a discovery's until it succeeds, or this node ends.
func (c *Cluster) tryOn(failure string, d Discovery, do func() error) {
	var failures repeated.Series
	for {
		var err error
		ended := guard.Go(func() { err = do() })
		select {
		case p := <-ended:
			if p != nil {
				err = (*banyan.PanicError)(p)
			}
		case <-c.ctx.Done():
			select {
			case <-ended:
			case <-time.After(userTime): // it does not heed its context, and is left to itself
			}
			return
		}
		if err == nil || c.ctx.Err() != nil {
			return
		}
		text := guard.ErrorText(err)
		if times, say := failures.Count(text, time.Now()); say {
			c.log.Warn(failure+"; trying on", "discovery", fmt.Sprintf("%T", d), "error", text, "times", times)
		}
		if !c.sleep(c.jitter(5*time.Second), nil) {
			return
		}
	}
}

// found adds candidates, and nothing else.
func (c *Cluster) found(addrs []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, addr := range addrs {
		switch added, local := c.known.add(addr); {
		case added && local:
			c.log.Warn("ignoring a discovered link-local address: use a routable address or a host name",
				"address", addr)
		case added:
			poke(c.nudged)
		}
	}
}

// missing are the addresses to try: those of members that are unreachable, and those found that no member has. It is urgent if a
// member is missing or this node is alone.
func (c *Cluster) missing(now time.Time) (addrs []string, urgent, alone bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	heard := map[string]bool{c.g.Addr(): true}
	alone = true
	for name, l := range c.core.names { // in no order: the addresses are sorted
		m, ok := l.known()
		switch {
		case !ok || name == c.me.name || m.State.Over():
		case m.Reach == Unreachable:
			if _, member := l.member(); !member {
				continue // nobody misses it
			}
			addrs = append(addrs, m.Addr)
			urgent = true
		default:
			heard[m.Addr] = true
			alone = false
		}
	}
	// A living member may have got the address of a lost one.
	addrs = slices.DeleteFunc(append(addrs, c.known.due(now)...), func(addr string) bool { return heard[addr] })
	slices.Sort(addrs)
	addrs = slices.Compact(addrs)
	c.shuffle(addrs)
	return addrs, urgent || alone, alone
}

// choose takes the addresses of one round: some of the members that were lost last and of those never tried, and some
// of the rest. Nodes that are long gone may be hundreds, and must not keep a split from healing.
func (c *Cluster) choose(addrs []string) []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	lost := map[string]time.Time{}
	var last time.Time
	for _, l := range c.core.names {
		if m, ok := l.member(); ok && m.Reach == Unreachable && !m.State.Over() && l.changed.After(lost[m.Addr]) {
			lost[m.Addr] = l.changed
			if l.changed.After(last) {
				last = l.changed
			}
		}
	}
	var recent, rest []string
	for _, addr := range addrs {
		if at, ok := lost[addr]; ok && last.Sub(at) < lostTogether || !ok && c.known.untried(addr) {
			recent = append(recent, addr)
		} else {
			rest = append(rest, addr)
		}
	}
	return append(recent[:min(len(recent), atOnce)], rest[:min(len(rest), atOnce)]...)
}

// staggered calls join for a few addresses at a time, and for the next ones when those have ended or take long. Once it
// is enough, those under way have a moment to end, and the others are left out. enough is told whether a join has
// succeeded. The results are those of all that were begun.
func staggered(ctx context.Context, addrs []string, join func(context.Context, string) error, enough func(bool) bool) (results []error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	ended := make(chan error)
	next := time.NewTicker(stagger)
	defer next.Stop()
	var grace <-chan time.Time
	for running, due := 0, true; ; {
		if grace == nil && enough(slices.Contains(results, nil)) {
			addrs, grace = nil, time.After(2*stagger)
		}
		if (due || running == 0) && ctx.Err() == nil {
			n := min(len(addrs), atOnce)
			for _, addr := range addrs[:n] {
				go func() { ended <- join(ctx, addr) }()
			}
			addrs, running, due = addrs[n:], running+n, false
		}
		if running == 0 {
			return results
		}
		select {
		case err := <-ended:
			results = append(results, err)
			running--
		case <-next.C:
			due = true
		case <-grace:
			cancel()
		}
	}
}

// try joins through addresses until it is enough.
func (c *Cluster) try(ctx context.Context, addrs []string, enough func(bool) bool) (joined int, errs []error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(c.ctx, cancel)()
	for _, err := range staggered(ctx, addrs, c.joinOne, enough) {
		if err == nil {
			joined++
		} else {
			errs = append(errs, err)
		}
	}
	return joined, errs
}

// joinOne joins through an address, or through one of those that a name has: all are tried until one lets us in.
func (c *Cluster) joinOne(ctx context.Context, addr string) error {
	list, known, err := c.addresses(ctx, addr)
	var refused *RefusedError
	joined := known && len(list) == 0
	for _, e := range staggered(ctx, list, c.g.Join, func(joined bool) bool { return joined }) {
		switch {
		case e == nil:
			joined = true
		case errors.Is(e, gossip.ErrSelf):
			known = true
		case refused == nil && errors.As(e, &refused), err == nil:
			err = e
		}
	}
	if joined = joined || known && refused == nil; joined {
		err, refused = nil, nil
	}
	c.mu.Lock()
	c.known.tried(addr, time.Now(), joined, refused != nil)
	times, tell := 0, false
	if refused != nil && c.joined {
		times, tell = c.refusals.Count("", time.Now())
	}
	c.mu.Unlock()
	if tell {
		c.log.Warn("discovered node does not belong to this cluster", "error", refused, "times", times)
	}
	return err
}

// maxAddresses is how many addresses of one name are tried at a time; of more some are drawn.
const maxAddresses = 16

// addresses are those that addr stands for, without those of members that are heard and of this node: of these known
// tells.
func (c *Cluster) addresses(ctx context.Context, addr string) (list []string, known bool, err error) {
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return nil, false, err
	}
	if net.ParseIP(host) != nil {
		return []string{addr}, false, nil
	}
	ctx, cancel := context.WithTimeout(ctx, resolveTime)
	defer cancel()
	ips, err := c.cfg.Network.(allResolver).ResolveAll(ctx, host) // ours and guardedNetwork both are
	if err != nil {
		return nil, false, err
	}
	heard := c.heardAt()
	for _, ip := range ips {
		if a := net.JoinHostPort(ip.String(), port); heard[a] {
			known = true
		} else if !slices.Contains(list, a) {
			list = append(list, a)
		}
	}
	c.shuffle(list)
	return list[:min(len(list), maxAddresses)], known, nil
}

// heardAt are the addresses of this node and of the members that are heard.
func (c *Cluster) heardAt() map[string]bool {
	heard := map[string]bool{c.g.Addr(): true}
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, l := range c.core.names {
		if m, ok := l.known(); ok && m.Reach != Unreachable && !m.State.Over() {
			heard[m.Addr] = true
		}
	}
	return heard
}

// shuffle puts a list into an order that depends on the seed alone.
func (c *Cluster) shuffle(list []string) {
	slices.Sort(list)
	for i := range list {
		j := i + int(c.cfg.random()%uint64(len(list)-i))
		list[i], list[j] = list[j], list[i]
	}
}

// firstJoin tries all that is found until somebody lets us in, all have answered otherwise, or the time is over.
//
// A node that has reached nobody keeps waiting for an address that hangs. That may be a paused member, and a start
// without it would also skip the checks of the secret and of the node's name.
func (c *Cluster) firstJoin(ctx context.Context) error {
	if addrs, _, _ := c.missing(time.Now()); len(c.cfg.Discovery) == 0 && len(addrs) == 0 {
		return ctx.Err()
	}
	bound, cancel := context.WithTimeout(ctx, c.cfg.JoinTime)
	defer cancel()
	defer c.tellWait()()
	var refusals []error
	var failures []string
	connectTime := c.cfg.Profile.connectTime()
	if c.cfg.prompt {
		connectTime = stagger
	}
	for _, err := range c.tryFound(gossip.WithConnectTime(bound, connectTime)) {
		var refused *RefusedError
		if errors.As(err, &refused) {
			refusals = append(refusals, err)
		}
		failures = append(failures, guard.ErrorText(err))
	}
	if err := ctx.Err(); err != nil || c.company() {
		return err
	}
	if len(refusals) > 0 {
		return errors.Join(refusals...)
	}
	attrs := []any{"cluster", c.cfg.Cluster}
	if len(failures) > 0 {
		attrs = append(attrs, "tried", some(failures))
	}
	c.log.Info("no other node found, starting alone and continuing discovery", attrs...)
	return nil
}

// finishSearch gives hosts the time to accept a connection that a prompt start has not given them.
func (c *Cluster) finishSearch() {
	defer c.searched.Open()
	if !c.cfg.prompt || c.company() {
		return
	}
	bound, cancel := context.WithTimeout(c.ctx, c.cfg.JoinTime)
	defer cancel()
	c.mu.Lock()
	addrs := slices.Sorted(maps.Keys(c.known.of))
	c.mu.Unlock()
	ctx := gossip.WithConnectTime(bound, c.cfg.Profile.connectTime())
	if joined, _ := c.try(ctx, addrs, func(bool) bool { return c.company() }); joined > 0 {
		c.sayAgain()
	}
}

// tryFound tries each address once, as soon as it is found, so that one that hangs does not delay a later one. It
// returns the errors when another node is heard, nothing is left to wait for, or ctx is done.
func (c *Cluster) tryFound(ctx context.Context) (errs []error) {
	tried := map[string]bool{}
	results, running := make(chan []error), 0
	for !c.company() && ctx.Err() == nil { // somebody may have found us
		allAnswered := c.unanswered.Load() == 0 // read first, so that addrs includes every answer that it counts
		addrs, _, _ := c.missing(time.Now())
		addrs = slices.DeleteFunc(addrs, func(a string) bool { return tried[a] })
		for _, a := range addrs {
			tried[a] = true
		}
		if len(addrs) > 0 {
			running++
			go func() {
				_, failed := c.try(ctx, addrs, func(bool) bool { return c.company() })
				results <- failed
			}()
		}
		if running == 0 && allAnswered && (len(tried) > 0 || c.foundItself()) {
			break // what is found later is for the rejoin loop
		}
		select {
		case failed := <-results:
			errs = append(errs, failed...)
			running--
		case <-c.nudged:
		case <-ctx.Done():
		}
	}
	for range running {
		errs = append(errs, <-results...)
	}
	return errs
}

// foundItself reports whether discovery has answered with this node's address and no other: it is the first.
func (c *Cluster) foundItself() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.known.only(c.g.Addr())
}

// company reports whether another node is heard.
func (c *Cluster) company() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	for name, l := range c.core.names {
		if m, ok := l.known(); ok && name != c.me.name && m.Reach != Unreachable && !m.State.Over() {
			return true
		}
	}
	return false
}

// rejoinLoop heals splits, which memberlist does not: it tries to join those that are missing, for ever.
func (c *Cluster) rejoinLoop() {
	for {
		_, urgent, alone := c.missing(time.Now())
		pause := 5 * time.Second
		if urgent {
			pause = time.Second
		}
		var wake <-chan struct{} = c.nudged
		if urgent && !alone {
			wake = nil // it is in a hurry as it is; what changes may not make it faster
		}
		if !c.sleep(c.jitter(pause), wake) {
			return
		}
		addrs, _, _ := c.missing(time.Now())
		if n, _ := c.try(c.ctx, c.choose(addrs), func(bool) bool { return false }); n > 0 {
			c.sayAgain()
		}
	}
}

// sayAgain lets this node be heard by those who had given it up: memberlist passes over what it says until its count rises.
func (c *Cluster) sayAgain() {
	now := time.Now()
	c.mu.Lock()
	due := now.Sub(c.again) > 2*time.Second
	if due {
		c.again = now
	}
	c.mu.Unlock()
	if due {
		c.say(func(*record) {})
	}
}
