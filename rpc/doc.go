// SPDX-License-Identifier: Apache-2.0

// Package rpc calls functions on other nodes and serves such calls. It is compatible with Erlang's rpc and erpc.
//
// A node serves only the functions that it has registered:
//
//	srv, err := rpc.Start(node,
//		rpc.Func2("math", "add", func(ctx context.Context, a, b int) (int, error) { return a + b, nil }),
//	)
//
// On an Erlang node erpc:call('go@host', math, add, [1, 2]) then returns 3, as do rpc:call, rpc:block_call,
// erpc:multicall and erpc:send_request. Go code calls Erlang nodes, Banyan nodes and its own node in the same way:
//
//	n, err := rpc.Call[int](ctx, "er@host", "lists", "sum", []int{1, 2, 3})
//
// [Async] calls without blocking, [MultiCall] calls several nodes and yields results as they arrive, and [Cast] does
// not wait for a result. [RegisterErlang] adds the functions that Erlang tools expect.
//
// # Names and types
//
// A function has an Erlang name: module, function and number of arguments. Arguments and results are encoded by package
// etf, and keep their Go types between Go nodes. An argument that does not fit its Go type never reaches the
// function.
//
// Erlang nodes use rpc to resolve conflicts between global names. A visible node that runs both package global and an
// rpc server must register the resolver, or conflicting names are lost:
//
//	rpc.Func4("global", "resolve_it", global.ResolveIt)
//
// # Errors
//
// An Erlang caller sees a function's error as follows:
//
//	Go                   erpc:call                                   rpc:call
//	nil                  the result                                  the result
//	Throw(V)             throw: V                                    V
//	Exit(err)            exit: {exception, R}                        {badrpc, {'EXIT', R}}
//	*banyan.TermError    error: {exception, Term, Stack}             {badrpc, {'EXIT', {Term, Stack}}}
//	a registered error   error: {exception, Code, Stack}             {badrpc, {'EXIT', {Code, Stack}}}
//	any other error      error: {exception, {go_error, <<"text">>}, Stack}
//	a panic              error: {exception, {panic, <<"value">>, <<"Go stack">>}, Stack}, with file and line
//	BadArg, wrong type   error: {exception, badarg, [{M, F, Args, [{error_info, Info}]}]}
//	no such function     error: {exception, undef, [{M, F, Args, []}]}
//	too many calls       error: {erpc, system_limit}                 {badrpc, system_limit}
//	an exit signal       exit: {signal, R}                           {badrpc, {'EXIT', R}}
//
// Info of a badarg is #{argument => 2, cause => <<"argument 2: want int, got two">>}. OTP's own functions use the same
// position, so code that matches badarg works unchanged.
//
// A Go caller gets an [*Error], which supports errors.Is and errors.As.
//
// # Concurrency
//
// Each call runs in its own process and goroutine, at most [MaxCalls] at a time, and may block. Calls by block_call run
// sequentially. All functions and the methods of [Server] and [Future] are safe for concurrent use.
//
// # Guarantees
//
//   - Only registered functions can be called, by any peer that has the cookie.
//   - A call has exactly one outcome. In a MultiCall, a dead node does not delay the other results.
//   - A panic fails only its own call.
//   - Arguments and results are copied, even within a node.
//
// A call that timed out or lost its connection may have run, or may still be running. A Cast may be lost. A function is
// not stopped when its caller gives up or exits, but [WhileCallerWaits] lets it notice.
//
// # Costs
//
// A call is one message each way, and one process on the serving node.
package rpc
