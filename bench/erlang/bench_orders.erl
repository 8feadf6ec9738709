%% SPDX-License-Identifier: Apache-2.0
%% The main rows: orders as nested records, to a gen_server. See orders.go.
-module(bench_orders).
-behaviour(gen_server).
-export([local_1/0, local_64/0, remote_1/0, remote_64/0, cast/0, remote_1_server/0, remote_64_server/0, cast_server/0]).
-export([init/1, handle_call/3, handle_cast/2]).
-import(bench_util, [n/0, rate/2, equal/3, ready/1]).

-define(TILL, {till, 'server@127.0.0.1'}).
-define(CENTS, 2170).

init(State) -> {ok, State}.

handle_call({order, Id, _, Lines}, _, {Orders, Total}) ->
    Cents = lists:foldl(fun({line, _, Quantity, Price}, Sum) -> Sum + Quantity * Price end, 0, Lines),
    {reply, {receipt, Id, Cents, <<"accepted">>}, {Orders + 1, Total + Cents}};
handle_call(takings, _, State) -> {reply, State, State}.

handle_cast(Order, State) ->
    {reply, _, Next} = handle_call(Order, none, State),
    {noreply, Next}.

%% The lines depend on Id: a constant would be a literal, which Erlang neither builds nor copies.
order(Id) ->
    One = min(Id + 1, 1),
    {order, Id, {customer, <<"Ann Example">>, 2 * One},
     [{line, <<"tea-green">>, 2 * One, 350}, {line, <<"cup-blue">>, One, 1200}, {line, <<"spoon">>, 3 * One, 90}]}.

start() ->
    {ok, Pid} = gen_server:start({local, till}, ?MODULE, {0, 0}, []),
    Pid.

remote_1_server() -> start(), ready("").
remote_64_server() -> start(), ready("").
cast_server() -> start(), ready("").

local_1() -> calls(start(), 1).
local_64() -> calls(start(), 64).
remote_1() -> calls(?TILL, 1).
remote_64() -> calls(?TILL, 64).

calls(Till, Callers) ->
    check(Till, 0),
    Each = n() div Callers,
    Me = self(),
    Start = erlang:monotonic_time(),
    [spawn_link(fun() -> call(0, Each, Till), Me ! called end) || _ <- lists:seq(1, Callers)],
    [receive called -> ok end || _ <- lists:seq(1, Callers)],
    rate(Each * Callers, Start),
    check(Till, Each * Callers).

call(N, N, _) -> ok;
call(I, N, Till) ->
    {receipt, I, ?CENTS, _} = gen_server:call(Till, order(I), 5000),
    call(I + 1, N, Till).

cast() ->
    check(?TILL, 0),
    N = n(),
    Start = erlang:monotonic_time(),
    cast(0, N),
    check(?TILL, N),
    rate(N, Start).

cast(N, N) -> ok;
cast(I, N) -> gen_server:cast(?TILL, order(I)), cast(I + 1, N).

check(Till, Want) ->
    {Orders, Cents} = gen_server:call(Till, takings, 60000),
    equal(orders, Orders, Want),
    equal(cents, Cents, Want * ?CENTS).
