// SPDX-License-Identifier: Apache-2.0

package ops

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/audit"
)

// ErrNoCluster is cluster.ErrNoCluster.
var ErrNoCluster = errors.New("the node is not a cluster member")

// MemberServer is the state of the process ClusterProcess. A method with a Self defers the reply to the call that the
// process is handling.
//
// M is cluster.Member. It is a parameter because users read that type's documentation, which an alias would hide.
type MemberServer[M any] interface {
	memberOperator
	Members() []M
	Describe() MemberInfo[M]
}

type memberOperator interface {
	// Drain replies when the node has drained, or in time to say what it waits for. A timeout of 0 is unknown.
	Drain(self *banyan.Self, leave bool, timeout time.Duration)
	Undrain(*banyan.Self)
	Forget(name banyan.Atom) error
}

// RegisterMember registers the messages of [Cluster]. Package cluster calls it.
func RegisterMember[M any]() {
	banyan.RegisterType[MemberInfo[M]]("%cluster.Info")
	banyan.RegisterCall[membersQuery[M]]("banyan_cluster_members")
	banyan.RegisterCall[memberInfoQuery[M]]("banyan_cluster_info")
	banyan.RegisterCall[drainQuery]("banyan_cluster_drain")
	banyan.RegisterCall[undrainQuery]("banyan_cluster_undrain")
	banyan.RegisterCall[forgetQuery]("banyan_cluster_forget")
}

// Cluster asks package cluster on one node. Its methods return ErrNoCluster if that node is not a member.
type Cluster[M any] struct{ Node banyan.Atom }

// ClusterAt returns the Cluster of a node.
func ClusterAt[M any](node banyan.Atom) Cluster[M] { return Cluster[M]{node} }

func askMember[Q banyan.Query[S, R], S, R any](ctx context.Context, node banyan.Atom, q Q) (R, error) {
	r, err := banyan.Call(ctx, banyan.At[S](ClusterProcess, node), q)
	if errors.Is(err, banyan.ErrNoProcess) {
		err = fmt.Errorf("%w: %w", ErrNoCluster, err)
	}
	return r, err
}

// Members returns the members, as the node sees them.
func (c Cluster[M]) Members(ctx context.Context) ([]M, error) {
	return askMember(ctx, c.Node, membersQuery[M]{})
}

type membersQuery[M any] struct{}

func (membersQuery[M]) Call(s MemberServer[M], _ *banyan.Self) ([]M, error) { return s.Members(), nil }

// MemberInfo is a node's description of itself.
type MemberInfo[M any] struct {
	Member  M
	Cluster string
	Began   time.Time // when it joined, by its own clock
	OSPID   int
	// Program is the path of its main package, Go the release that built it, and System its GOOS and GOARCH.
	Program, Go, System string
	MaxProcesses        int
	Links               []banyan.Atom // the nodes that it is connected to
}

// Immutable lets it be sent without a copy.
func (MemberInfo[M]) Immutable() {}

// Info returns the node's description of itself.
func (c Cluster[M]) Info(ctx context.Context) (MemberInfo[M], error) {
	return askMember(ctx, c.Node, memberInfoQuery[M]{})
}

type memberInfoQuery[M any] struct{}

func (memberInfoQuery[M]) Call(s MemberServer[M], _ *banyan.Self) (MemberInfo[M], error) {
	return s.Describe(), nil
}

// Quiesce drains the node, as cluster.Cluster.Quiesce does. If ctx is done first, the node keeps draining, and the
// error says what it waits for. Without a deadline, the drain has 5 s.
func (c Cluster[M]) Quiesce(ctx context.Context) error {
	_, err := askMember(ctx, c.Node, drainQuery{Waits: callTimeout(ctx)})
	return err
}

// Drain is like Quiesce, and then makes the node leave. A node that has not drained in time does not leave.
func (c Cluster[M]) Drain(ctx context.Context) error {
	_, err := askMember(ctx, c.Node, drainQuery{Leave: true, Waits: callTimeout(ctx)})
	return err
}

// callTimeout returns how long a call with ctx waits for its reply.
func callTimeout(ctx context.Context) time.Duration {
	if deadline, ok := ctx.Deadline(); ok {
		return max(time.Until(deadline), time.Nanosecond)
	}
	return 5 * time.Second // the default of banyan.Call
}

type drainQuery struct {
	Leave bool
	Waits time.Duration // the caller's timeout
}

func (q drainQuery) Call(s memberOperator, self *banyan.Self) (banyan.Atom, error) {
	s.Drain(self, q.Leave, q.Waits)
	return "ok", nil
}

func (q drainQuery) Audit() audit.Action {
	if q.Leave {
		return audit.Action{Name: "node drain", Detail: "and leave"}
	}
	return audit.Action{Name: "node drain"}
}

// Undrain returns the node to service.
func (c Cluster[M]) Undrain(ctx context.Context) error {
	_, err := askMember(ctx, c.Node, undrainQuery{})
	return err
}

type undrainQuery struct{}

func (undrainQuery) Call(s memberOperator, self *banyan.Self) (banyan.Atom, error) {
	s.Undrain(self)
	return "ok", nil
}

func (undrainQuery) Audit() audit.Action { return audit.Action{Name: "node undrain"} }

// Forget makes the node declare another member down.
func (c Cluster[M]) Forget(ctx context.Context, name banyan.Atom) error {
	_, err := askMember(ctx, c.Node, forgetQuery{name})
	return err
}

type forgetQuery struct{ Name banyan.Atom }

func (q forgetQuery) Call(s memberOperator, _ *banyan.Self) (banyan.Atom, error) {
	return "ok", s.Forget(q.Name)
}

func (q forgetQuery) Audit() audit.Action {
	return audit.Action{Name: "node forget", Object: string(q.Name)}
}
