// SPDX-License-Identifier: Apache-2.0

package elixirtest

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"testing"
	"time"

	"github.com/banyan-go/banyan/internal/test/erltest"
	"github.com/banyan-go/banyan/internal/test/harness"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/internal/test/threenodes"
	"github.com/banyan-go/banyan/service"
)

const goNode = "'counters@127.0.0.1'"

// join starts an Erlang node, and a service that finds its port mapper by ERL_EPMD_PORT.
func join(t *testing.T, args ...string) *erltest.Node {
	t.Helper()
	needs.Time(t)
	port, dir := erltest.FreePort(t), t.TempDir()
	e := erltest.Start(t, "peer", port, threenodes.Cookie)
	t.Setenv("ERL_EPMD_PORT", strconv.Itoa(port))
	cookie := filepath.Join(dir, "cookie")
	if err := os.WriteFile(cookie, []byte(threenodes.Cookie), 0o600); err != nil {
		t.Fatal(err)
	}
	args = append(args, "-erlang-nodes", e.Name, "-data", dir, "-cookie-file", cookie, "-http", "127.0.0.1:0", "-log-level", "error")
	node, err := service.Open(t.Context(), "counters", args, parts()...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := node.Close(); err != nil {
			t.Error(err)
		}
	})
	return e
}

func expect(t *testing.T, e *erltest.Node, expr, want string) {
	t.Helper()
	if got := e.Eval(t, "N = "+goNode+", "+expr); got != want {
		t.Errorf("%s\n got %s\nwant %s", expr, got, want)
	}
}

func TestErlangClusterByFlags(t *testing.T) {
	for _, kind := range []string{"hidden", "visible"} {
		t.Run(kind, func(t *testing.T) {
			e := join(t, "-erlang", kind, "-port", strconv.Itoa(erltest.FreePort(t)))
			connected := fmt.Sprintf("nodes(%s)", kind)
			e.Until(t, connected, "["+goNode+"]")
			expect(t, e, "global:sync()", "ok")
			expect(t, e, `gen_server:call({banyan_gateway, N}, {call, <<"totals">>, undefined, count})`, "{ok,0}")
			expect(t, e, "erpc:call(N, erlang, nodes, [connected, #{node_type => true}])", "[{'peer@127.0.0.1',#{node_type => "+kind+"}}]")
			expect(t, e, "is_pid(erpc:call(N, erlang, whereis, [pg]))", "true")
			if kind == "visible" { // as global asks after a partition
				expect(t, e, `Go = erpc:call(N, erlang, whereis, [pg]),
					rpc:call(N, global, resolve_it, [fun global:notify_all_name/3, name, self(), Go])`, "none")
			}
			expect(t, e, "erpc:call(N, erlang, process_info, [erpc:call(N, erlang, whereis, [pg]), {dictionary, key}])",
				"{{dictionary,key},undefined}")
			expect(t, e, "disconnect_node(N)", "true")
			e.Until(t, connected, "["+goNode+"]")
		})
	}
}

// TestErlangTools makes the calls of observer and etop, and matches the results as they do.
func TestErlangTools(t *testing.T) {
	e := join(t)
	e.Until(t, "nodes(hidden)", "["+goNode+"]")
	expect(t, e, `gen_server:call({banyan_gateway, N}, {call, <<"counter">>, <<"ann">>, count})`, "{ok,0}")
	for _, c := range [][2]string{
		{`Keys = fun(L) -> lists:usort([K || {K, _} <- L]) end,
		  Keys(observer_backend:sys_info()) -- Keys(rpc:call(N, observer_backend, sys_info, []))`, "[]"},
		{`[{go_heap, [{instance, 0, [{mbcs, [{blocks, [{_, [{size, Used}]}]}, {carriers_size, Held, _, _}]}]}]}] =
		    proplists:get_value(alloc_info, rpc:call(N, observer_backend, sys_info, [])), 0 < Used andalso Used =< Held`, "true"},
		{`P = spawn_link(N, observer_backend, procs_info, [self()]),
		  receive {procs_info, P, L} -> [Name || {etop_proc_info, _, _, _, Name, _, {_, _, _}, _} <- L,
		    lists:member(Name, [banyan_gateway, 'place/counter:ann'])] end`, "[banyan_gateway]"},
		{`P = spawn_link(N, observer_backend, etop_collect, [self()]),
		  receive {P, {etop_info, {_, _, _}, Count, _, [{1, _, _} | _], _, _, [{total, _} | _], L}} -> Count =:= length(L) end`, "true"},
		{`P = spawn_link(N, observer_backend, fetch_stats, [self(), 50]), M = monitor(process, P),
		  receive {stats, 1, [{1, _, _} | _], {{input, _}, {output, _}}, [{total, _} | _]} -> P ! exit end,
		  receive {'DOWN', M, _, _, Why} -> Why end`, "normal"},
		{`{ok, P} = appmon_info:start_link(N, self(), []), appmon_info:app_ctrl(P, N, true, []), appmon_info:app(P, banyan, true, []),
		  receive {delivery, P, app_ctrl, N, [{_, banyan, {banyan, _, _}} | _]} -> ok end,
		  receive {delivery, P, app, banyan, {Root, _, Edges, []}} -> lists:member({Root, "banyan_gateway"}, Edges) end`, "true"},
		{`[{proplists:get_value(name, T), proplists:get_value(size, T)} || T <- rpc:call(N, observer_backend, get_table_list, [ets, []])]`,
			"[{prices,1}]"},
		{`P = rpc:call(N, observer_backend, get_table, [self(), prices, ets]),
		  receive {P, Rows} -> receive {P, '$end_of_table'} -> Rows end end`, `[[{<<"\"tea\"">>,<<"350">>}]]`},
		{`P = rpc:call(N, erlang, whereis, [banyan_gateway]), {banyan, _, 0} = rpc:call(N, proc_lib, translate_initial_call, [P]),
		  {status, P, _, [_, _, _, _, [_, {data, _}, {data, State}]]} = rpc:call(N, sys, get_status, [P, 5000]), State`,
			`[{"State",#{<<"running">> => 0}}]`},
	} {
		expect(t, e, c[0], c[1])
	}

	// A remote shell needs a terminal, which script gives it.
	remsh := harness.Cmd(needs.Program(t, "erlang", "script"), "-qec",
		"erl -name shell@127.0.0.1 -hidden -start_epmd false -setcookie "+threenodes.Cookie+" -remsh counters@127.0.0.1", os.DevNull)
	remsh.Dir = t.TempDir()
	screen := harness.Start(t, remsh.WithEnv("TERM=xterm", "ERL_CRASH_DUMP_SECONDS=0", "HOME="+t.TempDir()))
	// OTP 29 exits after its error. OTP 25 waits for Ctrl-G, as after any failed shell.
	refused := regexp.MustCompile("Could not load|Shell process terminated")
	for !refused.MatchString(screen.Log()) {
		if _, err := screen.Line(30 * time.Second); err != nil {
			t.Fatal("erl -remsh was not refused: ", err)
		}
	}
}
