// SPDX-License-Identifier: Apache-2.0

package simulator

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// token names one effect, such as "t12.0": the op, and which of its repetitions. It must happen once.
type token string

func newToken(op, n int) token { return token(fmt.Sprintf("t%d.%d", op, n)) }

func (t token) parts() (op, n int) {
	opText, nText, _ := strings.Cut(strings.TrimPrefix(string(t), "t"), ".")
	op, _ = strconv.Atoi(opText) // a token that a bug has emptied has op 0, which does not exist
	n, _ = strconv.Atoi(strings.TrimSuffix(nText, failureSuffix))
	return op, n
}

// below returns the token of the ith repetition of an op that the execution of t causes.
func (t token) below(op *Op, i int) token {
	_, n := t.parts()
	return newToken(op.ID, n*op.times()+i)
}

const failureSuffix = "!"

// failure returns the token of the message that reports the final failure of a job.
func (t token) failure() token { return t + failureSuffix }

func (t token) tenant() string {
	op, _ := t.parts()
	return strconv.Itoa(op % 2)
}

// plan is what follows from a scenario before it runs. It does not change.
type plan struct {
	ops     map[int]*Op
	parents map[int]*Op
	// uses has the declarations that the nodes need.
	uses map[string]bool
	// processes has the addresses that messages go to. The volatile ones may lose their state on purpose, so their
	// turns also report their commits by a job.
	processes, volatile                        map[string]bool
	claims, retypes, retires, novel, transacts bool
}

func newPlan(s *Scenario) *plan {
	p := &plan{
		ops:       map[int]*Op{},
		parents:   map[int]*Op{},
		uses:      map[string]bool{account: true}, // for the probes
		processes: map[string]bool{},
		volatile:  map[string]bool{},
		retypes:   s.First.Shape == Retyped,
	}
	for op := range s.ops() {
		p.ops[op.ID] = op
		for _, below := range slices.Concat(op.Body, op.Else) {
			p.parents[below.ID] = op
		}
		if op.Undo != nil {
			p.parents[op.Undo.ID] = op
		}
	}
	for op := range s.ops() {
		p.addOp(op)
	}
	for a := range s.actions() {
		p.retypes = p.retypes || a.Build.Shape == Retyped
		p.retires = p.retires || a.Build.Retired
		if a.Do == deleteCommand {
			p.volatile[a.On] = true
		}
	}
	for address := range p.processes {
		restored := declarationOf(address) == account && s.does(restoreKeysCommand)
		if restored || declarationOf(address) == session {
			p.volatile[address] = true
		}
	}
	p.uses[record] = len(p.volatile) > 0
	p.uses[payout] = s.sets(payout, cronOption)
	p.uses[consumer] = p.uses[journal]
	return p
}

func (p *plan) addOp(op *Op) {
	p.uses[declarationOf(op.To)] = true
	p.novel = p.novel || op.has(Novel)
	p.transacts = p.transacts || op.has(Transacted)
	switch op.Do {
	case Call, Cast, Post:
		for i := range op.times() {
			p.processes[addressOf(op, i)] = true
		}
	case Erase:
		p.volatile[op.To] = true
	case Delete:
		p.volatile[p.senderOf(op)] = true
	case Append:
		p.uses[journal] = true
	case Claim:
		p.claims = true
	}
}

// declares is uses, and also knows the kinds that Banyan declares.
func (p *plan) declares(name string) bool {
	uses := p.uses
	switch name {
	case runsKind:
		return uses[order] || uses[parcel]
	case jobsKind:
		return uses[mail] || uses[charge] || uses[payout]
	}
	return uses[name]
}

// incomplete reports whether a build lacks a declaration or a message that the programs need.
func (b Build) incomplete(p *plan) bool {
	if p.novel && b.Shape == Original {
		return true
	}
	return slices.ContainsFunc(b.Without, func(name string) bool { return p.uses[name] })
}

// addressOf returns the receiver of the nth repetition of an op.
func addressOf(op *Op, n int) string {
	if op.has(Scattered) {
		return fmt.Sprintf("%s-%d", op.To, n%op.times())
	}
	return op.To
}

// hostOf returns the process in which the body of an op runs, or "".
func (p *plan) hostOf(op *Op) string {
	switch {
	case op == nil:
		return ""
	case op.Do == Remind || op.Do == Timer:
		return p.senderOf(op)
	case op.Do == Answer:
		return p.senderOf(p.parents[op.ID])
	case op.Do == Call || op.Do == Cast || op.Do == Post:
		return op.To
	}
	return ""
}

// senderOf returns the process that causes an op, or "".
func (p *plan) senderOf(op *Op) string { return p.hostOf(p.causeOf(op)) }

// detached reports whether a process causes an op outside its turn.
func (p *plan) detached(op *Op) bool {
	cause := p.causeOf(op)
	return op.Via != ViaSelf || cause != nil && cause.has(Deferred)
}

// causeOf returns the op whose receiver performs an op, or nil for a client.
func (p *plan) causeOf(op *Op) *Op {
	parent := p.parents[op.ID]
	if parent != nil && slices.Contains(parent.Else, op) {
		return p.causeOf(parent)
	}
	return parent
}

// isOfWork reports whether a job, a step or the consumer performs an op.
func (p *plan) isOfWork(op *Op) bool {
	cause := p.causeOf(op)
	return cause != nil && cause.Undo != op && op.Do != Answer && slices.Contains([]Verb{Enqueue, Activity, Append}, cause.Do)
}

func (p *plan) calledByRelay(op *Op) bool {
	cause := p.causeOf(op)
	return cause != nil && cause.Do == Call && declarationOf(cause.To) == relay && declarationOf(op.To) != relay
}

// workOf returns the job type or the workflow that runs an op.
func (p *plan) workOf(op *Op) string {
	if op.Do == Enqueue {
		return op.To
	}
	if run := p.runOf(op); run != "" {
		return p.op(run).To
	}
	return ""
}

// attempts reports whether an execution is a job of a type, or a step of a workflow.
func (p *plan) attempts(e *execution, name string) bool {
	return (e.role == jobRole || e.role == stepRole) && p.workOf(e.op) == name
}

// tenantOf returns the key of LimitBy for a job or a step. That of a step follows from the input of its function.
func (p *plan) tenantOf(e *execution) string {
	if e.role == jobRole {
		return e.token.tenant()
	}
	run := p.op(p.runOf(e.op))
	for _, above := range p.lineage(e.op) {
		if above == run || above.Do == Continue {
			return newToken(above.ID, 0).tenant()
		}
	}
	return ""
}

// op returns the op of a token, or nil.
func (p *plan) op(t token) *Op {
	id, _ := t.parts()
	return p.ops[id]
}

// lineage returns an op and those above it, the nearest first.
func (p *plan) lineage(op *Op) (list []*Op) {
	for ; op != nil; op = p.parents[op.ID] {
		list = append(list, op)
	}
	return list
}

func (p *plan) addresses() []string { return slices.Sorted(maps.Keys(p.processes)) }
