// SPDX-License-Identifier: Apache-2.0

//go:build linux

package main

// The driver starts the nodes of one scenario as OS processes. It reads their CPU clocks whenever the first node
// reports that a timed piece of work begins or ends. So the same code measures both sides.

import (
	"bufio"
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/banyan-go/banyan/bench/internal/tlsfile"
)

// result is what one run has measured for one row.
type result struct {
	cost   float64 // nanoseconds of CPU time; bytes for memory-*, and elapsed nanoseconds for latency-*
	ops    float64
	allocs float64
}

type driver struct {
	budget, limit time.Duration
	port          int
	beams         string
	profiles      string
	selected      func(row string) bool
}

// run runs one scenario in new OS processes.
func (d driver) run(s scenario, side side, size int) (map[string]result, error) {
	dir, err := os.MkdirTemp("", "survey")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	if err := os.WriteFile(filepath.Join(dir, ".erlang.cookie"), []byte(rand.Text()), 0o400); err != nil {
		return nil, err
	}
	var tlsOptions string
	if s.name == "tls" {
		tlsOptions, err = tlsfile.Write(dir)
		if err != nil {
			return nil, err
		}
	}
	var nodes []*exec.Cmd
	var in io.Writer
	var out *bufio.Scanner
	for i := s.nodes - 1; i >= 0; i-- { // the first node starts last
		cmd := d.node(s, side, size, i, dir, tlsOptions)
		in, err = cmd.StdinPipe()
		if err != nil {
			return nil, err
		}
		stdout, err := cmd.StdoutPipe()
		if err != nil {
			return nil, err
		}
		if err := cmd.Start(); err != nil {
			return nil, err
		}
		defer kill(cmd)
		defer time.AfterFunc(d.limit, func() { _ = cmd.Process.Kill() }).Stop()
		nodes, out = append(nodes, cmd), bufio.NewScanner(stdout)
		if !out.Scan() || out.Text() != "up" {
			return nil, fmt.Errorf("node %d did not start: %s", i, out.Text())
		}
	}
	return d.measure(nodes, in, out)
}

func (d driver) node(s scenario, side side, size, i int, dir, tlsOptions string) *exec.Cmd {
	port := strconv.Itoa(d.port + 1 + i)
	program, _ := os.Executable()
	cmd := command(program, "-node", string(nodeNames[i]), "-port", port, "-gossip", fmt.Sprint("127.0.0.1:", d.port+4+i))
	if side == otpSide {
		cmd = command("erl", "-noinput", "-name", string(nodeNames[i]), "-start_epmd", "false", "-pa", d.beams,
			"+sbwt", "none", "+sbwtdcpu", "none", "+sbwtdio", "none",
			"-kernel", "inet_dist_use_interface", "{127,0,0,1}", "inet_dist_listen_min", port, "inet_dist_listen_max", port,
			"-run", "survey", "main")
	}
	switch {
	case tlsOptions == "":
	case side == otpSide:
		cmd.Args = append(cmd.Args, "-proto_dist", "inet_tls", "-ssl_dist_optfile", tlsOptions)
	default:
		cmd.Args = append(cmd.Args, "-tls", tlsOptions)
	}
	cmd.Dir = dir
	cmd.Env = append(os.Environ(), "HOME="+dir, "XDG_CACHE_HOME="+dir, "ERL_CRASH_DUMP_SECONDS=0",
		fmt.Sprint("ERL_EPMD_PORT=", d.port), "SURVEY_SCENARIO="+s.name, fmt.Sprint("SURVEY_SIZE=", size),
		fmt.Sprint("SURVEY_NODES=", s.nodes), fmt.Sprint("SURVEY_NODE=", i), "SURVEY_PORT="+port)
	if d.profiles != "" {
		profile, _ := filepath.Abs(filepath.Join(d.profiles, fmt.Sprintf("%s.%d.%d.pprof", s.name, size, i)))
		cmd.Env = append(cmd.Env, "SURVEY_PROFILE="+profile)
	}
	return cmd
}

// measure answers each line of the first node with a number:
//
//	want ROW              1 if the row is selected
//	begin                 0; the clock runs
//	end ROW OPS ALLOCS    how many more operations the row needs
//	total ROW             0; the row is the CPU time since the nodes were started
//	value ROW NS          0; the node has measured the row itself
//	memory ROW OPS        0; the row is the growth of resident memory since begin
//	rounds                0; a loop of rounds begins
//	again                 1 if that loop needs another round
//	done                  no answer
func (d driver) measure(nodes []*exec.Cmd, in io.Writer, out *bufio.Scanner) (map[string]result, error) {
	results := map[string]result{}
	var began, roundsBegan, resident, overhead float64
	for out.Scan() {
		now := cpuTime(nodes)
		var word, row string
		var ops, allocs, answer float64
		_, _ = fmt.Sscan(out.Text(), &word, &row, &ops, &allocs)
		switch word {
		case "want":
			if d.selected(row) {
				answer = 1
			}
		case "begin":
			resident = residentBytes(nodes)
			began = cpuTime(nodes)
		case "end":
			if row == "nothing" { // what an exchange with the driver costs, at least
				overhead = min(cmp.Or(overhead, now-began), now-began)
				break
			}
			r := results[row]
			r = result{r.cost + max(now-began-overhead, 1), r.ops + ops, r.allocs + allocs}
			results[row] = r
			answer = max(0, min(4*r.ops, (float64(d.budget)-r.cost)*r.ops/r.cost))
			if r.cost > 0.9*float64(d.budget) {
				answer = 0
			}
		case "total":
			results[row] = result{cost: now, ops: 1}
		case "value":
			results[row] = result{cost: ops, ops: 1}
		case "memory":
			results[row] = result{cost: residentBytes(nodes) - resident, ops: ops}
		case "rounds":
			roundsBegan = now
		case "again":
			if now-roundsBegan < 2*float64(d.budget) {
				answer = 1
			}
		case "done":
			if d.profiles != "" {
				for _, n := range nodes {
					_ = n.Process.Signal(syscall.SIGUSR2) // a Banyan node writes its profile
				}
				time.Sleep(time.Second)
			}
			return results, nil
		default:
			log.Print(out.Text())
			continue
		}
		fmt.Fprintln(in, int(answer))
	}
	return nil, errors.New("the first node failed, or ran out of time")
}

func command(name string, args ...string) *exec.Cmd {
	cmd := exec.Command(name, args...)
	cmd.Stderr = os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	return cmd
}

func kill(cmd *exec.Cmd) {
	_ = cmd.Process.Kill()
	_ = cmd.Wait()
}

// cpuTime returns the user and system time of all threads of the nodes, in nanoseconds.
func cpuTime(nodes []*exec.Cmd) (sum float64) {
	for _, n := range nodes {
		var t unix.Timespec
		clock := int32(^n.Process.Pid<<3 | 2) // as clock_getcpuclockid(3)
		_ = unix.ClockGettime(clock, &t)      // a node that has exited fails its scenario
		sum += float64(t.Nano())
	}
	return sum
}

func residentBytes(nodes []*exec.Cmd) (sum float64) {
	for _, n := range nodes {
		var size, pages int
		text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/statm", n.Process.Pid))
		_, _ = fmt.Sscan(string(text), &size, &pages)
		sum += float64(pages * os.Getpagesize())
	}
	return sum
}
