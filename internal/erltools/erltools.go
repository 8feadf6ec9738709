// SPDX-License-Identifier: Apache-2.0

package erltools

import (
	"context"
	"errors"
	"runtime"
	"runtime/metrics"
	"slices"
	"strings"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/dist"
	"github.com/banyan-go/banyan/etf"
	"github.com/banyan-go/banyan/rpc"
)

type (
	term  = any
	atom  = etf.Atom
	tuple = etf.Tuple
	list  = etf.List
)

const (
	backend   atom = "observer_backend"
	ok        atom = "ok"
	undefined atom = "undefined"

	processesPerMessage = 10_000
	processBytes        = 352 // as erlang:process_info reports an idle process
)

// Register adds the functions to a server that has those of rpc.RegisterErlang.
func Register(s *rpc.Server) error {
	return s.Register(
		rpc.Func0(backend, "vsn", constant(tuple{ok, chars("1.19")})),
		rpc.Func0(backend, "sys_info", systemInfo),
		rpc.Func1(backend, "procs_info", sendProcesses),
		rpc.Func1(backend, "etop_collect", sendTop),
		rpc.Func2(backend, "fetch_stats", sendLoad),
		rpc.Func0(backend, "get_port_list", constant(list{})),
		rpc.Func0(backend, "get_socket_list", constant(list{})),
		rpc.Func0(backend, "socket_info", constant(list{pair("iov_max", 0), pair("num_monitors", 0), pair("num_sockets", 0)})),
		rpc.Func2(backend, "get_table_list", listTables),
		rpc.Func3(backend, "get_table", startTableReader),
		rpc.Func2("ets", "info", tableInfo),
		rpc.Func3("appmon_info", "start_link2", startAppMonitor),
		rpc.Func1("code", "ensure_loaded", ensureLoaded),
		rpc.Func1("proc_lib", "translate_initial_call", initialCall),
		rpc.Func1("banyan", "module_info", func(context.Context, atom) (term, error) {
			return list{pair("behaviour", list{atom("banyan")})}, nil
		}),
		rpc.Func2("sys", "get_status", status),
	)
}

func constant(t term) func(context.Context) (term, error) {
	return func(context.Context) (term, error) { return t, nil }
}

func pair(key atom, value term) tuple { return tuple{key, value} }

func chars(s string) list {
	l := list{}
	for _, r := range s {
		l = append(l, int(r))
	}
	return l
}

// ensureLoaded is how erl -remsh asks for a shell. The error makes it exit with a message.
func ensureLoaded(_ context.Context, module atom) (term, error) {
	if module == backend {
		return pair("module", module), nil
	}
	return pair("error", atom("nofile")), nil
}

// erlang calls a function of the module erlang on this node.
func erlang(ctx context.Context, function atom, args ...term) term {
	v, err := rpc.Call[term](ctx, banyan.NodeOf(ctx).Name(), "erlang", function, args...)
	if err == nil {
		v, err = etf.TermOf(v)
	}
	if err != nil {
		return 0
	}
	return v
}

func memory(ctx context.Context) list {
	pairs, _ := erlang(ctx, "memory").(list)
	return pairs
}

// traffic returns the bytes that the node has received from and sent to other nodes.
func traffic(n *banyan.Node) (in, out uint64) {
	if t, ok := n.Transport().(*dist.Transport); ok {
		return t.Stats().BytesIn, t.Stats().BytesOut
	}
	return 0, 0
}

func systemInfo(ctx context.Context) (term, error) {
	in, out := traffic(banyan.NodeOf(ctx))
	var uptime term = 0
	if t, ok := erlang(ctx, "statistics", atom("wall_clock")).(tuple); ok {
		uptime = t[0]
	}
	word := erlang(ctx, "system_info", atom("wordsize"))
	info := list{pair("uptime", uptime), pair("run_queue", erlang(ctx, "statistics", atom("run_queue"))),
		pair("io_input", in), pair("io_output", out), pair("schedulers_available", runtime.GOMAXPROCS(0)),
		pair("wordsize_internal", word), pair("wordsize_external", word), pair("alloc_info", allocators()),
		pair("dist_buf_busy_limit", 0)}
	for _, item := range strings.Fields(`logical_processors logical_processors_online logical_processors_available schedulers
		schedulers_online otp_release version system_architecture kernel_poll smp_support threads thread_pool_size
		process_count process_limit atom_count atom_limit port_count port_limit ets_count ets_limit`) {
		v := erlang(ctx, "system_info", atom(item))
		if strings.HasSuffix(item, "_limit") && v == 0 { // observer divides by it
			v = 1
		}
		info = append(info, pair(atom(item), v))
	}
	return append(info, memory(ctx)...), nil
}

// allocators describes Go's heap as one of Erlang's allocators. observer divides by the size of its carriers.
func allocators() list {
	s := []metrics.Sample{{Name: "/memory/classes/heap/objects:bytes"}, {Name: "/memory/classes/heap/unused:bytes"},
		{Name: "/memory/classes/heap/free:bytes"}}
	metrics.Read(s)
	used := s[0].Value.Uint64()
	held := max(used+s[1].Value.Uint64()+s[2].Value.Uint64(), 1)
	blocks := pair("blocks", list{pair("go_heap", list{pair("size", used)})})
	carriers := pair("mbcs", list{blocks, tuple{atom("carriers_size"), held, held, held}})
	return list{pair("go_heap", list{tuple{atom("instance"), 0, list{carriers}}})}
}

// processes returns a record etop_proc_info for each process. The name of an entity is left out: it would be an atom.
func processes(n *banyan.Node) (rows list) {
	n.Processes(func(p banyan.ProcessInfo) bool {
		code := tuple{atom("banyan"), kindAtom(p.Kind), 0}
		var name term = code
		if len(p.Names) > 0 && !isEntityName(p.Names[0]) {
			name = p.Names[0]
		}
		rows = append(rows, tuple{atom("etop_proc_info"), p.PID, processBytes + p.Bytes, p.Turns, name, 0, code, p.Queue})
		return true
	})
	return rows
}

func isEntityName(name atom) bool {
	return strings.HasPrefix(string(name), "place/") && strings.Contains(string(name), ":")
}

func kindAtom(kind string) atom { return atom(strings.ToValidUTF8(kind[:min(len(kind), 200)], "")) }

func selfOf(ctx context.Context) *banyan.Self {
	r, _ := rpc.From(ctx)
	return r.Self
}

func sendProcesses(ctx context.Context, to banyan.PID) (rpc.OK, error) {
	for rows := range slices.Chunk(processes(banyan.NodeOf(ctx)), processesPerMessage) {
		if err := banyan.Send(ctx, to, tuple{atom("procs_info"), selfOf(ctx).PID(), rows}); err != nil {
			return rpc.OK{}, err
		}
	}
	return rpc.OK{}, nil
}

func sendTop(ctx context.Context, to banyan.PID) (rpc.OK, error) {
	rows, now := processes(banyan.NodeOf(ctx)), time.Now()
	info := tuple{atom("etop_info"), tuple{now.Unix() / 1e6, now.Unix() % 1e6, now.Nanosecond() / 1e3}, len(rows), undefined,
		schedulerTimes(), erlang(ctx, "statistics", atom("run_queue")), list{}, memory(ctx), rows}
	return rpc.OK{}, banyan.Send(ctx, to, tuple{selfOf(ctx).PID(), info})
}

var started = time.Now()

// schedulerTimes returns {Scheduler, Active, Total} in microseconds. Go reports only a sum, which is divided evenly.
func schedulerTimes() (times list) {
	n, total := runtime.GOMAXPROCS(0), time.Since(started).Microseconds()+1
	active := min(cpuTime().Microseconds()/int64(n), total)
	for i := range n {
		times = append(times, tuple{i + 1, active, total})
	}
	return times
}

// runtimeCPUTime is Go's estimate, which it updates at each garbage collection.
func runtimeCPUTime() time.Duration {
	s := []metrics.Sample{{Name: "/cpu/classes/total:cpu-seconds"}, {Name: "/cpu/classes/idle:cpu-seconds"}}
	metrics.Read(s)
	return time.Duration((s[0].Value.Float64() - s[1].Value.Float64()) * float64(time.Second))
}

// sendLoad reports at an interval until any message arrives, or the viewer exits.
func sendLoad(ctx context.Context, to banyan.PID, intervalMS int) (rpc.OK, error) {
	self := selfOf(ctx)
	self.TrapExits(true)
	self.Monitor(to)
	interval := time.Duration(min(max(intervalMS, 50), 3_600_000)) * time.Millisecond
	for {
		if _, err := self.Receive(banyan.Within(self, interval)); !errors.Is(err, banyan.ErrTimeout) {
			return rpc.OK{}, nil
		}
		in, out := traffic(self.Node())
		stats := tuple{atom("stats"), 1, schedulerTimes(), tuple{pair("input", in), pair("output", out)}, memory(ctx)}
		if err := banyan.Send(self, to, stats); err != nil {
			return rpc.OK{}, nil
		}
	}
}

// initialCall names the module banyan for a server, which makes observer ask for its state.
func initialCall(ctx context.Context, pid banyan.PID) (term, error) {
	p, ok := banyan.NodeOf(ctx).Info(pid)
	if !ok || p.Kind == "process" {
		return tuple{atom("proc_lib"), atom("init_p"), 5}, nil
	}
	return tuple{atom("banyan"), kindAtom(p.Kind), 0}, nil
}

// status is sys:get_status/2.
func status(ctx context.Context, pid banyan.PID, timeoutMS int) (term, error) {
	state, err := banyan.Inspect(banyan.Within(ctx, time.Duration(min(max(timeoutMS, 1), 60_000))*time.Millisecond), pid)
	if err == nil {
		state, err = etf.TermOf(state)
	}
	if err != nil {
		state = []byte("the state cannot be shown: " + err.Error())
	}
	p, _ := banyan.NodeOf(ctx).Info(pid)
	return tuple{atom("status"), pid, pair("module", atom("banyan")), list{list{}, atom("running"), pid, list{}, list{
		pair("header", chars("Status for Banyan server "+pid.String())),
		pair("data", list{tuple{chars("Status"), chars(p.Status)}, tuple{chars("Type"), chars(p.Kind)}}),
		pair("data", list{tuple{chars("State"), state}}),
	}}}, nil
}
