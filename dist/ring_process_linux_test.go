// SPDX-License-Identifier: Apache-2.0

package dist

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/dist/internal/shm"
)

// ringPeerVar makes TestRingToAnotherProcess be the other process.
const ringPeerVar = "BANYAN_DIST_TEST_RING_PEER"

type checksum struct{ Body []byte }

func (m checksum) Call(*scales, *banyan.Self) (uint32, error) { return crc32.ChecksumIEEE(m.Body), nil }

// fixedAddr is the Names of a node that knows one other.
type fixedAddr struct {
	oneAddr
	addr string
}

func (f fixedAddr) Lookup(context.Context, string, string) (string, error) { return f.addr, nil }

// serveChecksums prints the address of a node, which runs until the input ends.
func serveChecksums(t *testing.T) {
	n, tr := startNode(t, "y@127.0.0.1", Config{Cookie: "monster", Names: oneAddr{}})
	if _, err := banyan.SpawnState(n, &scales{}, banyan.Name("scales")); err != nil {
		t.Fatal(err)
	}
	fmt.Println(tr.listener.Addr())
	_, _ = io.Copy(io.Discard, os.Stdin)
}

func startRingPeer(t *testing.T) (peer *os.Process, addr string) {
	cmd := exec.Command(os.Args[0], "-test.run=^TestRingToAnotherProcess$")
	cmd.Env, cmd.Stderr = append(os.Environ(), ringPeerVar+"=1"), os.Stderr
	_, errIn := cmd.StdinPipe()
	out, errOut := cmd.StdoutPipe()
	if err := errors.Join(errIn, errOut, cmd.Start()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _, _ = cmd.Process.Kill(), cmd.Wait() })
	addr, err := bufio.NewReader(out).ReadString('\n')
	if err != nil {
		t.Fatal(err)
	}
	return cmd.Process, strings.TrimSpace(addr)
}

// The reader of a ring is stopped until the link is full. Then it goes on, is killed, or stays silent.
func TestRingToAnotherProcess(t *testing.T) {
	if !shm.Supported() {
		t.Skip("no rings on this processor")
	}
	banyan.RegisterCall[checksum]("checksum")
	if os.Getenv(ringPeerVar) != "" {
		serveChecksums(t)
		return
	}
	m := checksum{newUpload(1, 1<<20).Body}
	for name, c := range map[string]struct {
		then syscall.Signal
		tick time.Duration
		want error
	}{
		"continued": {syscall.SIGCONT, 0, nil},
		"killed":    {syscall.SIGKILL, 0, banyan.ErrNoConnection},
		"silent":    {syscall.SIGSTOP, 3 * time.Second, banyan.ErrNoConnection},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			peer, addr := startRingPeer(t)
			n, tr := startNode(t, "x@127.0.0.1", Config{Cookie: "monster", Names: fixedAddr{addr: addr},
				TickTime: c.tick, SetupTime: c.tick})
			call := func() error {
				to := banyan.At[*scales]("scales", "y@127.0.0.1")
				sum, err := banyan.Call(n.Context(t.Context()), to, m, banyan.Timeout(time.Minute))
				if err == nil && sum != crc32.ChecksumIEEE(m.Body) {
					return errors.New("the bytes have changed on the way")
				}
				return err
			}
			for i := 0; i == 0 || !tr.Links()[0].SharedMemory; i++ {
				if err := call(); err != nil || i == 100 {
					t.Fatalf("no ring after %d calls: %v", i, err)
				}
			}
			p, _ := tr.Peer(t.Context(), "y@127.0.0.1")
			l := p.(*link)
			stopProcess(t, peer)
			const callers = 8
			results := make(chan error, callers)
			for range callers {
				go func() { results <- call() }()
			}
			filler := &banyan.Signal{Op: banyan.OpSendName, From: tr.nobody, Name: "nobody",
				Body: banyan.Body{Value: m.Body}}
			for l.Send(filler) == nil { // until the link is full
			}
			if err := peer.Signal(c.then); err != nil {
				t.Fatal(err)
			}
			for range callers {
				if err := <-results; !errors.Is(err, c.want) {
					t.Errorf("a call: %v, want %v", err, c.want)
				}
			}
			if c.want == nil {
				return
			}
			if <-l.gone; tr.rings.n.Load() != 0 {
				t.Error("the ring has outlived its link")
			}
		})
	}
}

// stopProcess returns when all threads of a child stand still.
func stopProcess(t *testing.T, p *os.Process) {
	var status syscall.WaitStatus
	if err := p.Signal(syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	if _, err := syscall.Wait4(p.Pid, &status, syscall.WUNTRACED, nil); err != nil || !status.Stopped() {
		t.Fatal(status, err)
	}
}
