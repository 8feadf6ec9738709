%% SPDX-License-Identifier: Apache-2.0
%% Processes that wait for I/O or for a timer while the schedulers are busy. See io.go and cpu_many.go.
-module(bench_busy).
-export([poll/0, mixed/0, crowd/0]).
-import(bench_util, [n/0, peer/0, figure/2, equal/3, report/3]).

-define(WARM_UP_MS, 2000).
-define(POLL_SETUP_MS, 500).
-define(BEAT_MS, 20).
-define(MS, 1000000).
%% These take about as long as the work of the Go side: 1 ms and 50 ms.
-define(WORK_REPEATS, 3).
-define(TURN_SPINS, 5000000).

%% --- a query each second, alongside processes that compute

poll() ->
    Sockets = connect_all(),
    Rounds = counters:new(1, []),
    Bursts = counters:new(1, []),
    Pollers = [{Socket, fun() -> start_polling(Socket, Rounds) end} || Socket <- Sockets],
    Computing = [{none, fun() -> compute(1, Bursts) end} || _ <- lists:seq(1, argument(computing))],
    Pids = start(Pollers ++ Computing),
    timer:sleep(?POLL_SETUP_MS),
    report_rates([{rate, Rounds}, {bursts, Bursts}], Pids).

start_polling(Socket, Rounds) ->
    erlang:send_after(?POLL_SETUP_MS + rand:uniform(1000) - 1, self(), round),
    poll(Socket, Rounds).

poll(Socket, Rounds) ->
    receive round -> ok end,
    erlang:send_after(1000, self(), round),
    query(Socket, 100),
    counters:add(Rounds, 1, 1),
    poll(Socket, Rounds).

compute(X, Bursts) ->
    Next = spin(X, 250000),
    counters:add(Bursts, 1, 1),
    compute(Next, Bursts).

spin(X, 0) -> X;
spin(X, N) -> spin((X * 1103515 + 12345) band 16#7fffffff, N - 1).

%% --- computing around a query

mixed() ->
    Document = [#{id => I, name => <<"item-", (integer_to_binary(I))/binary>>, price => I / 4,
                  tags => [<<"new">>, <<"sale">>]} || I <- lists:seq(0, 399)],
    Times = [element(1, timer:tc(fun() -> work(Document, 2 * ?WORK_REPEATS) end)) || _ <- lists:seq(1, 100)],
    figure(work, lists:min(Times) / 1000),
    %% As in Go, all processes share one copy.
    persistent_term:put(document, Document),
    Sockets = connect_all(),
    Handled = counters:new(1, []),
    Pids = start([{Socket, fun() -> handle(Socket, persistent_term:get(document), Handled) end} || Socket <- Sockets]),
    report_rates([{rate, Handled}], Pids).

handle(Socket, Document, Handled) ->
    work(Document, ?WORK_REPEATS),
    query(Socket, 50),
    work(Document, ?WORK_REPEATS),
    counters:add(Handled, 1, 1),
    handle(Socket, Document, Handled).

%% OTP has no JSON before release 27, so this uses the external term format.
work(_, 0) -> ok;
work(Document, N) ->
    equal(items, length(binary_to_term(term_to_binary(Document))), 400),
    work(Document, N - 1).

%% --- a timer alongside many processes that compute

crowd() ->
    From = now_ns() + ?WARM_UP_MS * ?MS,
    To = From + n() * 1000 * ?MS,
    Me = self(),
    spawn_link(fun() -> Me ! {late, probe(From, To, [])} end),
    Running = counters:new(1, []),
    Pids = start([{none, fun() -> turns(Running) end} || _ <- lists:seq(1, argument(servers))]),
    Late = receive {late, L} -> L end,
    %% Preemption keeps every process in a turn, so the current number is also the highest.
    Turns = counters:get(Running, 1),
    stop(Pids),
    figure(turns, Turns),
    report("timer_", lists:flatmap(fun beats/1, Late), ?MS).

turns(Running) ->
    counters:add(Running, 1, 1),
    spin(1, ?TURN_SPINS),
    counters:sub(Running, 1, 1),
    turns(Running).

probe(From, To, Late) ->
    Wait = ?BEAT_MS div 2 + rand:uniform(?BEAT_MS),
    Due = now_ns() + Wait * ?MS,
    erlang:send_after(Wait, self(), beat),
    receive beat -> ok end,
    case now_ns() of
        Now when Now > To -> [max(To - Due, 0) | Late];
        Now when Now > From -> probe(From, To, [Now - Due | Late]);
        _ -> probe(From, To, Late)
    end.

%% Each beat that a long wait has displaced counts too.
beats(Ns) when Ns > ?BEAT_MS * ?MS -> [Ns | beats(Ns - ?BEAT_MS * ?MS)];
beats(Ns) -> [Ns].

%% --- helpers

now_ns() -> erlang:monotonic_time(nanosecond).

argument(Name) ->
    {ok, [[Value]]} = init:get_argument(Name),
    list_to_integer(Value).

%% Reports how fast each counter grows after the warm-up, and stops the processes.
report_rates(Counters, Pids) ->
    timer:sleep(?WARM_UP_MS),
    Start = now_ns(),
    Before = [{Key, Counter, counters:get(Counter, 1)} || {Key, Counter} <- Counters],
    timer:sleep(n() * 1000),
    Counts = [{Key, counters:get(Counter, 1) - First} || {Key, Counter, First} <- Before],
    Elapsed = now_ns() - Start,
    stop(Pids),
    [figure(Key, Count * 1.0e9 / Elapsed) || {Key, Count} <- Counts].

connect_all() ->
    [Host, Port] = string:split(peer(), ":"),
    {ok, Address} = inet:parse_address(Host),
    [connect(Address, list_to_integer(Port)) || _ <- lists:seq(1, argument(servers))].

connect(Address, Port) ->
    case gen_tcp:connect(Address, Port, [binary, {active, false}, {nodelay, true}, {linger, {true, 0}}]) of
        {ok, Socket} -> Socket;
        {error, emfile} -> exit("too many open files: raise ulimit -n");
        {error, Reason} -> exit({connect, Reason})
    end.

%% Runs each function in a process that owns its socket, if it has one. None runs before all are set up. The caller
%% gets a high priority, so that it measures on time.
start(Jobs) ->
    %% Loading a module would otherwise wait behind the load.
    ok = code:ensure_modules_loaded([rand, timer, counters]),
    process_flag(priority, high),
    Pids = [spawn_link(fun() -> receive go -> Fun() end end) || {_, Fun} <- Jobs],
    [ok = gen_tcp:controlling_process(Socket, Pid) || {{Socket, _}, Pid} <- lists:zip(Jobs, Pids), Socket =/= none],
    [Pid ! go || Pid <- Pids],
    Pids.

stop(Pids) ->
    [unlink(Pid) || Pid <- Pids],
    [exit(Pid, kill) || Pid <- Pids].

%% See Query in internal/mixed.
query(Socket, Ms) ->
    Request = <<(Ms * ?MS):64>>,
    ok = gen_tcp:send(Socket, Request),
    {ok, Request} = gen_tcp:recv(Socket, 8).
