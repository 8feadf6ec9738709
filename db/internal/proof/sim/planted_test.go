// SPDX-License-Identifier: Apache-2.0

package sim

import (
	"flag"
	"fmt"
	"testing"

	"github.com/banyan-go/banyan/db/internal/proof/planted"
	"github.com/banyan-go/banyan/internal/test/inject"
	"github.com/banyan-go/banyan/internal/test/needs"
)

var enough = flag.Uint64("enough", 300, "how many seeds a planted bug may pass; with more than 300 those are tried, too, that need many")

// bug is one that is planted in the host or in transactions, or in what stands for package db here.
type bug struct {
	name string
	with func(o *Options) // what shows it besides the nemesis
	from uint64           // a seed that is known to show it; it saves time, not more
	rare bool             // a message must be lost, or a node must start, at the one moment when it matters
}

var hostBugs = []bug{
	{name: "AnswerEarly", from: 3},                         // delivers what depends on a write before it is durable
	{name: "ForgetVote", from: 33},                         // does not store the vote
	{name: "ForgetTerm", from: 5},                          // does not store term and vote of a turn without entries
	{name: "ApplyUncommitted"},                             // answers a proposal when it is in the leader's own log
	{name: "ReadHere", from: 13},                           // answers reads from the leader's state without asking anybody
	{name: "ReadEarly", from: 26},                          // answers a confirmed read before the state has come that far
	{name: "ReadTooSoon", from: 21, with: singles},         // answers reads before the leader has committed an entry of its own term
	{name: "TrustIdentity", from: 4},                       // takes messages that are meant for a store that was lost
	{name: "SnapshotKeepsLog", from: 2},                    // installs a snapshot and leaves the log as it was
	{name: "CutTooFar"},                                    // cuts the log below the applied index, durable or not
	{name: "IndexApart"},                                   // stores the applied index apart from the state
	{name: "KeepTail", from: 146},                          // leaves old entries behind those that overwrite the log
	{name: "IgnoreSync", from: 47},                         // takes a failed write for one that went well
	{name: "ApplyLocal"},                                   // lets the state depend on the node; the machine under test does it
	{name: "VoteTwice"},                                    // answers a vote's request with yes that raft answered with no
	{name: "JointByHalf", from: 277},                       // counts a change of members as done with the new half only
	{name: "AnswerTwice"},                                  // hands a proposal in twice
	{name: "KeepNote", from: 10, with: installing},         // lets the note of a snapshot outlive the crash that broke its installation off
	{name: "ReadAfterCommit", from: 7},                     // shows readers a batch that its commit has emptied
	{name: "HearTwins", with: twin},                        // takes what two nodes say that run on copies of one folder
	{name: "QuorumOfAnyTerm", from: 27, with: quorumReads}, // counts an answer of another term for a quorum read
	{name: "QuorumOfHalf", with: quorumReads},              // takes half of the voters for a majority in a quorum read
	{name: "QuorumByCommit", with: quorumReads},            // lets a follower answer a quorum read with its commit index
	{name: "QuorumNotApplied", with: quorumReads},          // confirms a replica before it has applied the index
}

var tradeBugs = []bug{
	{name: "ForgetLocks"},                             // prepares without taking locks
	{name: "ForgetSession", from: 1},                  // carries a commit out again that comes again
	{name: "DropRecord"},                              // lets the record go when the transaction is decided, and not when it is resolved
	{name: "ForgetRecord", rare: true},                // forgets a session in one group while a part of a transaction of it is prepared in another
	{name: "PassLock"},                                // lets a reader pass by the lock of a transaction without asking how it ended
	{name: "AnswerBeforeRecord", from: 8},             // acknowledges a commit when all is prepared
	{name: "AbortCommitted"},                          // lets who meets the lock of a committed transaction give its part up
	{name: "CommitAnyway"},                            // acknowledges a commit whose decision was refused
	{name: "SurelyNot", rare: true},                   // says of a transaction of unknown outcome that it is not committed
	{name: "ForgetUnsealed", from: 195, with: expel},  // forgets a session that may still be in use without sealing it
	{name: "ReadAnywhere", from: 48, with: dawdle},    // lets a reader forget where Confirm told it to read
	{name: "RepeatSession", from: 52, with: putBack},  // names sessions by how often a store was opened, which comes again when the folder is put back from a copy
	{name: "CurrentAnyIndex", from: 22, with: sparse}, // skips the validation of a view whose group has moved since it was confirmed
}

func quorumReads(o *Options) { o.QuorumReads = true }
func singles(o *Options)     { o.Single = true }
func installing(o *Options)  { o.Installing, o.Calm, o.FlushBytes = true, true, 1<<10 }

// TestFlaws: bugs are planted, one at a time. Each is caught by a wrong answer, or a wrong log.
func TestFlaws(t *testing.T) {
	needs.Time(t)
	if raceDetector {
		t.Skip("it asks whether the checks are sharp, which is the same without the race detector")
	}
	p := planted.Build(t)
	for test, bugs := range map[string][]bug{"TestHostBug": hostBugs, "TestTradeBug": tradeBugs} {
		for _, b := range bugs {
			t.Run(b.name, func(t *testing.T) {
				if b.rare && *enough <= 300 {
					t.Skip("it needs many seeds: -enough 1000")
				}
				t.Parallel()
				p.Run(t, b.name, test, "-enough", fmt.Sprint(*enough))
			})
		}
	}
}

// TestHostBug and TestTradeBug look for the bug that TestFlaws has planted.
func TestHostBug(t *testing.T) {
	hunt(t, hostBugs, func(seed uint64) Options { return Options{Seed: seed} })
}

func TestTradeBug(t *testing.T) { hunt(t, tradeBugs, trading) }

func hunt(t *testing.T, bugs []bug, options func(seed uint64) Options) {
	name := inject.Active()
	for _, b := range bugs {
		if b.name != name {
			continue
		}
		for i := b.from + *first; i < b.from+*first+*enough; i++ {
			o := options(i)
			o.Bug = name
			if b.with != nil {
				b.with(&o)
			}
			s := New(o)
			if err := s.Run(); err != nil && !s.Stalled() { // a cluster that stands still harms nobody
				t.Fatalf("%s after %d seeds: %v", planted.Caught, i-b.from-*first+1, err)
			}
		}
		return
	}
	t.Skip("there is none: see TestFlaws")
}
