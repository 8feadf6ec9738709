// SPDX-License-Identifier: Apache-2.0

package observer

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/ops"
)

// move applies to a placed process.
const move ops.Action = "move"

// deed is what somebody wants to be done, to a process, a node, a placed process, a job type or dead letters.
type deed struct {
	Do     ops.Action
	PID    banyan.PID
	Node   banyan.Atom // of drain and undrain; of move: where to
	Placed string      // the name of a placed process
	Letter string      // the ID of a dead letter
	Job    string      // the name of a job type
	Run    string      // the name of a workflow run
	// Of retryAll and discardAll: the letters that match Filter and had failed by Until, in Unix microseconds. Of
	// retry and discard: the filter of the list to return to.
	Filter ops.WorkFilter
	Until  int64
}

// confirmation is the page between a button and what it does.
type confirmation struct {
	deed
	Name, Kind  string
	Title, Then string
	Consequence []string
	Choices     []ops.Candidate // of move
}

// Danger tells whether something ends that does not come back by the opposite button.
func (c confirmation) Danger() bool {
	return c.Do == ops.Exit || c.Do == ops.Kill || c.Do == discard || c.Do == discardAll || c.Do == cancelRun
}

// Once returns a value for the form, by which a second click on its button is recognized.
func (confirmation) Once() string { return rand.Text() }

// Back is the page that the button was on.
func (c confirmation) Back() string {
	switch {
	case c.Letter != "", c.Bulk():
		return strings.TrimSuffix("dead-letters?"+filterQuery(c.Filter).Encode(), "?")
	case c.Run != "":
		return runPath + "?run=" + url.QueryEscape(c.Run)
	case c.Job != "":
		return jobsPath
	case c.Placed != "":
		return "groups"
	case c.Node != "":
		return "node?name=" + url.QueryEscape(string(c.Node))
	}
	return "process?pid=" + url.QueryEscape(c.PID.String())
}

var errNoDeed = trouble{What: "Invalid action", Why: "Choose an action on the page of a process or node.", Link: "processes", Text: "See all processes"}

// deedOf reads one from a form or an address. For move the node may be missing yet.
func deedOf(get func(string) string) (d deed, err error) {
	d.Do = ops.Action(get("do"))
	switch d.Do {
	case ops.Exit, ops.Kill, ops.Suspend, ops.Resume:
		d.PID, err = ops.ParsePID(get("pid"))
		if err != nil {
			return d, errNoDeed
		}
	case ops.Drain, ops.Undrain:
		d.Node = banyan.Atom(get("node"))
		if d.Node == "" {
			return d, errNoDeed
		}
	case move:
		d.Placed, d.Node = get("placed"), banyan.Atom(get("node"))
		if d.Placed == "" {
			return d, errNoDeed
		}
	case retry, discard:
		d.Letter, d.Filter = get("letter"), filterOf(get)
		if d.Letter == "" {
			return d, errNoDeed
		}
	case retryAll, discardAll:
		d.Until, _ = strconv.ParseInt(get("until"), 10, 64) // only the confirmed form has it
		d.Filter = filterOf(get)
		if d.Do == discardAll && !searches(d.Filter) {
			return d, errDiscardAll
		}
	case retryRun, cancelRun:
		d.Run = get("run")
		if !ops.ValidRunName(d.Run) {
			return d, errNoDeed
		}
	case pauseJobs, resumeJobs:
		d.Job = get("job")
		if d.Job == "" {
			return d, errNoDeed
		}
	default:
		return d, errNoDeed
	}
	return d, nil
}

func loadAct(ctx context.Context, o *Observer, q url.Values, _ visitor) (any, error) {
	d, err := deedOf(q.Get)
	switch {
	case err != nil:
		return nil, err
	case d.Letter != "":
		return o.confirmLetter(ctx, d)
	case d.Bulk():
		return o.confirmLetters(ctx, d)
	case d.Run != "":
		return o.confirmRun(ctx, d)
	case d.Job != "":
		return o.confirmPause(ctx, d)
	case d.Placed != "":
		return o.confirmMove(ctx, d)
	case d.Node != "":
		return o.confirmNode(ctx, d)
	}
	return o.confirmProcess(ctx, d)
}

func (o *Observer) confirmProcess(ctx context.Context, want deed) (any, error) {
	d, err := o.view.Process(ctx, want.PID, 0)
	if err != nil {
		return nil, err
	}
	c := confirmation{deed: want, Name: d.Name, Kind: d.Kind + " on " + string(d.PID.Node)}
	switch want.Do {
	case ops.Exit:
		c.Title, c.Then = "End", "The process stops gracefully: it finishes its current work and cleans up."
		if d.Trapping {
			c.Then += " It traps exit signals, so it may keep running."
		}
	case ops.Kill:
		c.Title, c.Then = "Kill", "The process exits immediately, without cleanup. Its state is lost."
	case ops.Suspend:
		c.Title, c.Then = "Suspend", "The process handles no messages until it is resumed. Messages are queued, and calls to it time out."
	case ops.Resume:
		c.Title, c.Then = "Resume", "The process continues with its queued messages."
	}
	if !c.Danger() {
		return c, nil
	}
	if d.Queue > 0 {
		c.Consequence = append(c.Consequence, fmt.Sprintf("%s queued messages will be lost.", number(d.Queue)))
	}
	c.Consequence = append(c.Consequence, o.afterwards(ctx, d, want.Do))
	return c, nil
}

// afterwards says whether somebody starts the process again.
func (o *Observer) afterwards(ctx context.Context, d ops.Detail, do ops.Action) string {
	trees, err := o.view.Trees(ctx, d.PID.Node)
	if err != nil || len(trees) == 0 {
		return "It is unknown whether it will be restarted."
	}
	above := []ops.Branch{}
	for _, b := range trees[0].Branches {
		above = append(above[:min(b.Depth, len(above))], b)
		if b.PID != d.PID {
			continue
		}
		if b.Depth == 0 {
			return "It will not be restarted, nor will its children."
		}
		up := above[b.Depth-1]
		switch {
		case b.Rule == "":
			return unknownRule(up.Name)
		case b.Rule == "temporary":
			return fmt.Sprintf("Its supervisor %s will not restart it: it is temporary.", up.Name)
		case b.Rule == "transient" && do == ops.Exit:
			return fmt.Sprintf("Its supervisor %s will not restart it after a graceful stop: it is transient.", up.Name)
		case up.Recent >= up.Intensity:
			return fmt.Sprintf("Its supervisor %s has restarted %d children within %s. One more exceeds its restart intensity: it will exit with all its children.", up.Name, up.Recent, age(up.Period))
		}
		others := map[string]string{"one_for_all": ", along with all its other children", "rest_for_one": ", along with the children after it"}[up.Strategy]
		return fmt.Sprintf("Its supervisor %s starts it again%s. This is restart %d of the %d allowed within %s.", up.Name, others, up.Recent+1, up.Intensity, age(up.Period))
	}
	supervised := slices.ContainsFunc(trees[0].Branches, func(b ops.Branch) bool { return b.PID == d.Parent })
	cut := trees[0].LeftOut > 0 || slices.ContainsFunc(trees[0].Branches, func(b ops.Branch) bool { return b.LeftOut > 0 })
	if !d.Parent.IsZero() && (supervised || cut || d.Parent.Node != d.PID.Node) {
		return unknownRule(cmp.Or(d.Called(d.Parent), d.Parent.String()))
	}
	return "It has no supervisor and will not be restarted."
}

func unknownRule(parent string) string {
	return fmt.Sprintf("Its parent, %q, may restart it; the restart policy is unknown.", parent)
}

// confirmNode says what it means to take a node out of service, or back.
func (o *Observer) confirmNode(ctx context.Context, want deed) (any, error) {
	c := confirmation{deed: want, Name: string(want.Node)}
	if want.Do == ops.Undrain {
		c.Title, c.Then = "Return to service:", "The node accepts new work again."
		return c, nil
	}
	c.Title, c.Then = "Take out of service:", "The node is drained: it accepts no new work, finishes its current work, and its processes leave their groups. It stays in the cluster, and you can return it to service."
	nodes, err := o.view.Nodes(ctx)
	if err != nil {
		return nil, err
	}
	others := 0
	for _, n := range nodes {
		if n.Name != want.Node && n.Silent == "" && !n.Draining {
			others++
		}
	}
	if others == 0 {
		c.Consequence = append(c.Consequence, "No other node is in service to take over its work.")
	}
	if placed, err := o.place().Placements(ctx); err == nil { // without it the rest is worth more
		if n := len(slices.DeleteFunc(placed, func(p ops.Placement) bool { return p.Node != want.Node })); n > 0 {
			c.Consequence = append(c.Consequence, fmt.Sprintf("%d placed %s there: other nodes take over.", n, plural(n, "process runs", "processes run")))
		}
	}
	why, _ := ops.DBAt(want.Node).Unsafe(ctx) // likewise; it may have some reasons despite an error
	for _, w := range why {
		c.Consequence = append(c.Consequence, "Do not stop it afterwards: "+w+".")
	}
	return c, nil
}

// confirmMove says where a placed process may go.
func (o *Observer) confirmMove(ctx context.Context, want deed) (any, error) {
	c := confirmation{deed: want, Name: want.Placed, Title: "Move", Then: "The process stops on its current node and starts on the node that you choose. Calls wait during the move."}
	explanation, err := o.place().Command(ctx, ops.Explain, want.Placed)
	c.Choices = explanation.Nodes
	if err != nil {
		return nil, trouble{What: "Cannot move this process", Why: reason(err), Link: "groups", Text: "See all placed processes"}
	}
	if !slices.ContainsFunc(c.Choices, func(n ops.Candidate) bool { return n.Fits && !n.Here }) {
		c.Consequence = append(c.Consequence, "No other node is eligible.")
	}
	return c, nil
}
