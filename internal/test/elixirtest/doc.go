// SPDX-License-Identifier: Apache-2.0

// Package elixirtest tests a service with real Erlang and Elixir nodes: the client in contrib/elixir, the flags that
// join an Erlang cluster, and OTP's tools.
package elixirtest
