// SPDX-License-Identifier: Apache-2.0

package simulator

import (
	"encoding/json"
	"fmt"
	"hash/crc32"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/cryptotest"
	"time"

	"github.com/banyan-go/banyan/internal/goid"
	"github.com/banyan-go/banyan/internal/simnet"

	"github.com/banyan-go/banyan/internal/test/harness"
)

// Replay runs a scenario on a patched Go runtime, on which a synctest bubble is a function of the scenario's seed and
// a schedule number. Nothing else in the simulator depends on the patch.
//
//   - One goroutine of the bubble runs at a time, until it blocks, yields or exits. The others wait in a separate
//     queue. Preemption, system calls, the garbage collector and goroutines outside the bubble therefore work as
//     usual, but cannot change the order.
//   - Random numbers are seeded, including those for select, maps, and timers that are due at the same time.
//   - A map hashes a pointer by a serial number instead of its address. This does not cover a struct or array key in
//     which a pointer is adjacent to a number or another pointer.
//   - The bubble cannot observe collections, the real clock or addresses through select, pools, mutexes, metrics or
//     stacks. Runtime metrics are zero. Stacks lack arguments, by which Banyan finds the stack of a process for
//     inspection.

const (
	scheduleVariable = "BANYAN_SIMULATOR_SCHEDULE"
	traceVariable    = "BANYAN_SIMULATOR_TRACE"
)

// sourceEdit replaces a text that occurs once in a file. In new, $0 stands for that text.
type sourceEdit struct{ file, old, new string }

// moduleEdits remove what depends on the run and affects Banyan's behavior: two uses of addresses as numbers, and
// the mark that a preemption leaves on a goroutine.
var moduleEdits = []sourceEdit{
	{"call_pool.go", "func stripe() int {", "$0 return 0"},
	{"dist/slow.go", "uint32(goid.ID()>>4)", "goid.Number()<<1"},
	{"internal/goid/state_asm.go", "peek(id+stackGuardOffset) == stackPreempt", "false"},
	{"internal/goid/locked_trace.go", "\t\"sync\"\n)", `$0
		func Number() (n uint32) {
			var header [32]byte
			for _, c := range header[:runtime.Stack(header[:], false)] { n = n*131 + uint32(c) }
			return n
		}`},
}

// hashEdits make maps hash a pointer by replayIdentity.
var hashEdits = []sourceEdit{
	{"../internal/runtime/maps/runtime_hash64.go", "func memHash64Fallback(k uint64, seed uintptr) uintptr {",
		"var ReplayIdentity func(uintptr) uintptr; $0 k = uint64(ReplayIdentity(uintptr(k)))"},
	{"proc.go", "maps.AlgInit()", "maps.ReplayIdentity = replayIdentity; $0"},
}

// runtimeEdits apply to Go 1.27.
var runtimeEdits = []sourceEdit{
	{"synctest.go", "bubble.now = synctestBaseTime", "$0; replayStart(gp)"},
	{"proc.go", "func runqput(pp *p, gp *g, next bool) {", "$0 if replayPut(gp, next) { return }"},
	{"proc.go", "func globrunqput(gp *g) {", "$0 if replayPut(gp, false) { return }"},
	{"proc.go", "// Poll network.\n", "if gp := replayGet(); gp != nil { return gp, false, false } $0"},
	{"proc.go", "// Schedule it back, never returns.\n\t\t}\n\t}", "$0; replayPark(gp)"},
	{"proc.go", "func gosched_m(gp *g) {", "$0 replayRelease(gp)"},
	{"proc.go", "func goexit0(gp *g) {", "$0 replayRelease(gp)"},
	{"coro.go", "setGNoWB(&mp.curg, gnext)", "$0; if bubble != nil { replay.running.set(gnext) }"},

	{"rand.go", "globalRand.state.Init(*seed)", "clear(seed[:]); $0"},
	{"rand.go", "func rand() uint64 {", "$0 if gp := getg(); gp == gp.m.curg { return replayRand(gp.bubble != nil) }"},
	{"select.go", "cheaprandn(uint32(norder + 1))", "randn(uint32(norder + 1))"},
	{"time.go", "t.rand = cheaprand()", "t.rand = uint32(replayRand(true))"},

	// A select starts its timers in the order of their channels' addresses, which shapes the heap of timers.
	{"select.go", "\tblockTimerChan(c)\n", ""},
	{"select.go", "// pass 2 - enqueue on all chans\n", `$0
		for _, i := range pollorder { if c := scases[i].c; c.timer != nil { blockTimerChan(c) } }
	`},

	{"mgc.go", "if poolcleanup != nil {", "if false {"},
	{"sema.go", "func internal_sync_nanotime() int64 {", "$0 return 1"},
	{"metrics.go", "data.compute(&agg, &sample.value)", "$0; sample.value.scalar = 0"},
	{"traceback.go", "func printArgs(f funcInfo, argp unsafe.Pointer, pc uintptr) {", "$0 return"},
}

// runtimeAddition is appended to proc.go. It needs no locks, because a Runner sets GOMAXPROCS=1.
const runtimeAddition = `
var replay struct {
	running         guintptr // uses the ordinary run queues whenever the runtime interrupts it
	next            guintptr // as p.runnext
	queue           gQueue
	inside, outside uintptr // the states of two random number generators
	pointers        uintptr // the last serial number
}

func replayStart(root *g) {
	replay.running.set(root)
	for _, c := range gogetenv("BANYAN_SEED") + "/" + gogetenv("` + scheduleVariable + `") {
		replay.inside = replay.inside*131 + uintptr(c)
	}
}

//go:nosplit
func replayRand(inBubble bool) uint64 {
	state := &replay.outside
	if inBubble {
		state = &replay.inside
	}
	*state += 0x9e3779b97f4a7c15 // SplitMix64
	z := uint64(*state)
	z = (z ^ z>>30) * 0xbf58476d1ce4e5b9
	z = (z ^ z>>27) * 0x94d049bb133111eb
	return z ^ z>>31
}

func replayPut(gp *g, next bool) bool {
	if gp.bubble == nil || gp == replay.running.ptr() {
		return false
	}
	// Sometimes ignoring next varies the schedule, and keeps two goroutines from starving the others.
	if next && replayRand(true)%4 != 0 {
		displaced := replay.next.ptr()
		replay.next.set(gp)
		gp = displaced
	}
	if gp != nil {
		replay.queue.pushBack(gp)
	}
	return true
}

func replayGet() *g {
	if replay.running != 0 {
		return nil
	}
	replay.running, replay.next = replay.next, 0
	if replay.running == 0 {
		replay.running.set(replay.queue.pop())
	}
	return replay.running.ptr()
}

func replayPark(gp *g) {
	if gp.waitreason != waitReasonSemacquire && gp.waitreason != waitReasonIOWait { // these end in real time
		replayRelease(gp)
	}
}

func replayRelease(gp *g) {
	if gp.bubble != nil { // a goroutine leaves its bubble while it works for the collector
		replay.running = 0
	}
}

// replayIdentity returns the serial number of a heap address, and any other word unchanged. The number is stored in
// a record of runtime.Pinner, which the collector frees together with the object.
func replayIdentity(word uintptr) uintptr {
	span := spanOfHeap(word)
	if span == nil {
		return word
	}
	mp := acquirem()
	span.ensureSwept()
	lock(&span.speciallock)
	record, exists := span.specialFindSplicePoint(word-span.base(), _KindSpecialPinCounter)
	if !exists {
		span.incPinCounter(word - span.base())
		replay.pointers++
		(*specialPinCounter)(unsafe.Pointer(*record)).counter = replay.pointers
	}
	serial := (*specialPinCounter)(unsafe.Pointer(*record)).counter
	unlock(&span.speciallock)
	releasem(mp)
	return serial
}
`

// replayRunner builds this package's tests with the patched runtime. If that fails on a version of Go for which Banyan
// is not tested, it skips the test.
func replayRunner(t *testing.T) Runner {
	giveUp := t.Skipf
	if goid.Tested {
		giveUp = t.Fatalf
	}
	dir := t.TempDir()
	root := goEnv("GOROOT")
	if strings.HasPrefix(root, goEnv("GOMODCACHE")) { // GOTOOLCHAIN has put it there, where overlays do not apply
		link := filepath.Join(dir, "go")
		if err := os.Symlink(root, link); err != nil {
			t.Fatal(err)
		}
		root = link
	}
	sources := patchedModule(t)
	runtimeDir := filepath.Join(root, "src", "runtime")
	if err := sources.edit(runtimeDir, slices.Concat(runtimeEdits, hashEdits)); err != nil {
		giveUp("cannot replay: the patch does not apply to %s: %v", runtime.Version(), err)
	}
	sources[filepath.Join(runtimeDir, "proc.go")] += runtimeAddition
	overlay := must(sources.write(dir))
	binary := filepath.Join(dir, "replay.exe") // Windows needs the extension
	compile := exec.Command(filepath.Join(root, "bin", "go"), "test", "-c", "-vet=off", "-overlay", overlay, "-o", binary)
	compile.Env = append(os.Environ(), "GOROOT="+root, "GOTOOLCHAIN=local")
	if output, err := compile.CombinedOutput(); err != nil {
		giveUp("cannot replay: build with the patched runtime of %s: %v\n%s", runtime.Version(), err, output)
	}
	return Runner{Binary: binary, Env: []string{
		"GODEBUG=cpu.aes=off", // selects the hash function that is patched
		"GOMEMLIMIT=off",      // keeps Banyan from measuring the machine's memory
		traceVariable + "=" + os.DevNull,
	}}
}

func goEnv(name string) string {
	return strings.TrimSpace(string(must(exec.Command("go", "env", name).Output())))
}

// patchedSources holds the new text of files, by path.
type patchedSources map[string]string

func patchedModule(t *testing.T) patchedSources {
	sources := patchedSources{}
	if err := sources.edit(must(harness.ModuleRoot()), moduleEdits); err != nil {
		t.Fatalf("update moduleEdits in replay.go: %v", err)
	}
	return sources
}

func (p patchedSources) edit(dir string, edits []sourceEdit) error {
	for _, e := range edits {
		path := filepath.Join(dir, e.file)
		if p[path] == "" {
			data, err := os.ReadFile(path)
			if err != nil {
				return err
			}
			p[path] = string(data)
		}
		if n := strings.Count(p[path], e.old); n != 1 {
			return fmt.Errorf("%s contains %q %d times, not once", path, e.old, n)
		}
		p[path] = strings.Replace(p[path], e.old, strings.Replace(e.new, "$0", e.old, 1), 1)
	}
	return nil
}

// write stores the files in dir, and returns the argument for go test -overlay.
func (p patchedSources) write(dir string) (string, error) {
	copies := map[string]string{}
	for path, text := range p {
		copies[path] = filepath.Join(dir, fmt.Sprint(len(copies), ".go"))
		if err := os.WriteFile(copies[path], []byte(text), 0o600); err != nil {
			return "", err
		}
	}
	overlay := filepath.Join(dir, "overlay.json")
	return overlay, os.WriteFile(overlay, must(json.Marshal(struct{ Replace map[string]string }{copies})), 0o600)
}

// prepareReplay returns the trace of a child process that replays, or nil in any other. A replay always traces,
// because enabling more log levels could change the schedule.
func prepareReplay(t *testing.T, s *Scenario) io.Writer {
	path := os.Getenv(traceVariable)
	if path == "" {
		return nil
	}
	cryptotest.SetGlobalRandom(t, s.Seed)
	runtime.GC() // starts the collector's goroutines, which would later shift the goroutine ids in logged stacks
	trace := &replayTrace{file: must(os.Create(path))}
	t.Cleanup(func() {
		fmt.Fprintf(trace, "%d network writes\n", trace.writes)
		trace.file.Close()
	})
	return trace
}

// replayTrace begins each line with a checksum of the times, addresses and data of all network writes so far.
type replayTrace struct {
	file *os.File // unbuffered, so that the trace of a crash is complete

	mu       sync.Mutex
	checksum uint32
	writes   int
}

func (r *replayTrace) Write(line []byte) (int, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	_, err := fmt.Fprintf(r.file, "%08x %s", r.checksum, line)
	return len(line), err
}

// traceNetwork adds the network to the trace of a replay.
func (w *world) traceNetwork() {
	r, ok := w.trace.(*replayTrace)
	if !ok {
		return
	}
	simnet.Observe(w.cluster.Sim.Host(nodeName(0)), func(from, to net.Addr, data []byte) {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.checksum = crc32.Update(r.checksum, crc32.IEEETable, fmt.Append(nil, time.Now().UnixNano(), from, to))
		r.checksum = crc32.Update(r.checksum, crc32.IEEETable, data)
		r.writes++
	})
}
