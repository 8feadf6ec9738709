// SPDX-License-Identifier: Apache-2.0

package rpc

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/banyan-go/banyan/internal/test/needs"
)

// What is registered can be spawned, with a link, a monitor, or neither; the process ends as Erlang's would.
func TestErlangSpawnsFunctions(t *testing.T) {
	t.Parallel()
	n, e := withErlang(t, "gospawn")
	s := start(t, n)
	down := func(call string) string {
		return "{P, R} = " + call + ", receive {'DOWN', R, process, P, Why} -> Why after 5000 -> nothing end"
	}
	evalAll(t, e, "gospawn@127.0.0.1", []step{
		{"spawn(@G, t, notify, [self(), one]), receive one -> got after 5000 -> nothing end", "got"},
		{down("spawn_monitor(@G, t, add, [1, 2])"), "normal"},
		{down("spawn_monitor(@G, t, exit, [{no, 1}])"), "{no,1}"},
		{down("spawn_monitor(@G, t, error, [badarith])"), "{badarith,[{t,error,1,[]}]}"},
		{down("spawn_monitor(@G, t, throw, [ball])"), "{{nocatch,ball},[]}"},
		{down("spawn_monitor(@G, t, nothing, [1])"), "{undef,[{t,nothing,[1],[]}]}"},
		{"process_flag(trap_exit, true), P = spawn_link(@G, t, exit, [gone]), receive {'EXIT', P, Why} -> Why after 5000 -> nothing end", "gone"},
		{"Id = spawn_request(@G, t, exit, [gone], [link, monitor]), receive {spawn_reply, Id, ok, P} -> receive {'DOWN', Id, process, P, W} -> W end end", "gone"},
		{"P = spawn(@G, t, sleep, [5000]), M = monitor(process, P), exit(P, kill), receive {'DOWN', M, process, P, Why} -> Why end", "killed"},
	})
	if !s.Unregister("t", "add", 2) {
		t.Fatal("not there")
	}
	evalAll(t, e, "gospawn@127.0.0.1", []step{{down("spawn_monitor(@G, t, add, [1, 2])"), "{undef,[{t,add,[1,2],[]}]}"}})
}

// A C node calls us: it has few of the flags that Erlang nodes have, and takes the first message for its answer.
func TestErlCall(t *testing.T) {
	t.Parallel()
	n, e := withErlang(t, "gocnode")
	if err := RegisterErlang(start(t, n)); err != nil {
		t.Fatal(err)
	}
	path := strings.Trim(e.Eval(t, `filename:join([code:lib_dir(erl_interface), "bin", "erl_call"])`), `"`)
	if _, err := os.Stat(path); err != nil {
		path, err = exec.LookPath("erl_call")
		if err != nil {
			if os.Getenv("BANYAN_REQUIRE") == "all" {
				t.Fatal(err)
			}
			t.Skip("SKIPPED: no erl_call on this machine")
		}
	}
	for want, mfa := range map[string]string{"'gocnode@127.0.0.1'": "erlang node []", "3": "t add [1,2]", `84,69,65`: `t upper ["tea"]`} {
		cmd := exec.CommandContext(t.Context(), path, "-name", "gocnode@127.0.0.1", "-c", "monster", "-timeout", "5", "-a", mfa)
		cmd.Env = append(os.Environ(), "ERL_EPMD_PORT="+e.EPMDPort(), "HOME="+t.TempDir())
		out, err := cmd.CombinedOutput()
		if err != nil || !strings.Contains(string(out), strings.Trim(want, "'")) {
			t.Errorf("%s: %q, %v; want %s", mfa, out, err, want)
		}
	}
}

// An Erlang node without a name of its own gets one from us.
func TestErlangNodeWithoutAName(t *testing.T) {
	needs.Time(t)
	t.Parallel()
	n, e := withErlang(t, "gonamer")
	start(t, n)
	program := filepath.Join(t.TempDir(), "main.escript")
	text := fmt.Sprintf(`#!/usr/bin/env escript
main(_) ->
    {ok, _} = net_kernel:start('undefined@127.0.0.1', #{name_domain => longnames, hidden => true}),
    erlang:set_cookie(monster),
    io:format("~p ~p ~p~n", [net_kernel:connect_node('%[1]s'), rpc:call('%[1]s', t, add, [1, 2]), node()]).
`, "gonamer@127.0.0.1")
	if err := os.WriteFile(program, []byte(text), 0o700); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		cmd := exec.CommandContext(t.Context(), "escript", program)
		cmd.Env = append(os.Environ(), "ERL_EPMD_PORT="+e.EPMDPort(), "HOME="+t.TempDir())
		cmd.WaitDelay = time.Second
		out, err := cmd.CombinedOutput()
		if err != nil || !strings.HasPrefix(string(out), "true 3 '") {
			t.Errorf("%s, %v", out, err)
		}
	}
}
