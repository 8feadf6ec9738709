# SPDX-License-Identifier: Apache-2.0
defmodule BanyanTest do
  use ExUnit.Case
  import Cluster

  @moduletag :service

  defmodule Reset do
    defstruct [:tags, :notes, to: 0]
  end

  defp add(n), do: Banyan.message(:add, by: n)
  defp count(key), do: Banyan.call(nodes(), {"counter", key}, :count)

  test "an entity answers through every node, with a map" do
    for {node, total} <- Enum.with_index(nodes(), 1) do
      assert {:ok, %{total: ^total, last: %{by: 1, key: "grüße"}}} = Banyan.call(node, {"counter", "grüße"}, add(1))
    end

    assert {:ok, 3} = GenServer.call({:banyan_gateway, hd(nodes())}, {:call, "counter", "grüße", :count})
  end

  test "a singleton takes calls, and casts of structs" do
    assert {:ok, %{total: 5}} = Banyan.call(nodes(), "totals", add(5))
    assert :ok = Banyan.cast(hd(nodes()), "totals", %Reset{to: 2})
    assert {:ok, 2} = Banyan.call(hd(nodes()), "totals", :count)
  end

  test "a key makes a call take effect once" do
    for node <- nodes(), do: assert({:ok, %{total: 4}} = Banyan.call(node, {"counter", "once"}, add(4), once: "a"))
    assert {:error, {:banyan, :invalid, _}} = Banyan.call(nodes(), {"counter", "once"}, add(5), once: "a")
    assert {:ok, 4} = count("once")
  end

  test "errors of handlers are the same through every node" do
    for node <- nodes() do
      assert {:error, :negative} = Banyan.call(node, {"counter", "errors"}, add(-1))
      assert {:error, {:go_error, "13 is unlucky"}} = Banyan.call(node, {"counter", "errors"}, add(13))
    end

    assert {:error, {:banyan, :internal, _}} = Banyan.call(nodes(), {"counter", "errors"}, add(666))
    assert {:ok, 0} = count("errors")
  end

  test "a handler's error is not taken for a request without effect" do
    assert {:error, {:banyan, :unknown, _}} = Banyan.call(nodes(), {"counter", "conflict"}, add(409))
  end

  # The gateway of a released node refuses everything but calls and casts.
  defp released_gateway(answers) do
    receive do
      {:"$gen_call", from, {:call, "totals", nil, :count, %{once: "a"}}} ->
        GenServer.reply(from, hd(answers))
        released_gateway(tl(answers))

      {:"$gen_call", from, _} ->
        GenServer.reply(from, {:error, {:banyan, :invalid, "want {call, Name, Key, Message}"}})
        released_gateway(answers)
    end
  end

  test "an unknown outcome is remembered, and an overloaded node is tried again" do
    answers = [
      {:error, :"banyan.node_busy"},
      {:error, {:banyan, :unknown, "cut"}},
      {:error, {:banyan, :invalid, "older"}}
    ]

    args =
      Enum.map(
        ~w"-setcookie #{Node.get_cookie()} -start_epmd false -kernel inet_dist_use_interface {127,0,0,1}",
        &to_charlist/1
      )

    {:ok, _, peer} = :peer.start_link(%{name: :gateway, host: ~c"127.0.0.1", args: args})
    server = spawn_link(fn -> released_gateway(answers) end)

    {:ok, tokens, _} =
      :erl_scan.string(~c"register(banyan_gateway, self()), (fun L() -> receive M -> S ! M, L() end end)().")

    {:ok, relay} = :erl_parse.parse_exprs(tokens)
    Node.spawn(peer, :erl_eval, :exprs, [relay, [S: server]])
    assert {:error, {:banyan, :unknown, "older"}} = Banyan.call(peer, "totals", :count, once: "a")
  end

  test "wrong requests are refused with their cause" do
    for {target, message, text} <- [
          {{"countr", "a"}, :count, "no kind or singleton"},
          {{"counter", :a}, :count, "must be a binary"},
          {{"counter", ""}, :count, "invalid key"},
          {{"totals", "a"}, :count, "is a singleton"},
          {{"counter", "a"}, Banyan.message(:subtract), "no message %subtract"},
          {{"counter", "a"}, Banyan.message(:add, bye: 2), "unknown key bye"},
          {{"counter", "a"}, Banyan.message(:add, %{"bye" => 2}), "unknown key bye"},
          {{"counter", "a"}, %{by: 2}, "Banyan.message"},
          {{"counter", "a"}, add("two"), "want integer"}
        ] do
      assert {:error, {:banyan, :invalid, got}} = Banyan.call(nodes(), target, message)
      assert got =~ text
    end

    assert {:error, {:banyan, :invalid, _}} = GenServer.call({:banyan_gateway, hd(nodes())}, [:what])
    assert {:error, {:banyan, :unavailable, _}} = Banyan.call(:"nobody@127.0.0.1", "totals", :count, timeout: 100)
  end

  test "keys do not become atoms" do
    use_keys = fn range ->
      for i <- range, do: {:ok, 0} = count("key#{i}")

      for node <- nodes() do
        :erpc.call(node, :erlang, :registered, [])
        for pid <- :erpc.call(node, :erlang, :processes, []), do: :erpc.call(node, :erlang, :process_info, [pid])
      end

      :erlang.system_info(:atom_count)
    end

    before = use_keys.(1..20)
    assert use_keys.(21..220) - before < 20
  end

  @tag :faults
  test "nothing is lost or doubled while nodes are killed" do
    done = :atomics.new(1, [])

    clients =
      for client <- 1..8 do
        Task.async(fn ->
          Stream.iterate(0, &(&1 + 1))
          |> Stream.take_while(fn _ -> :atomics.get(done, 1) == 0 end)
          |> Enum.map(fn i ->
            key = "kill#{rem(i + client, 20)}"
            {:ok, _} = Banyan.call(nodes(), {"counter", key}, add(1), once: "#{client}/#{i}", timeout: 60_000)
            key
          end)
        end)
      end

    for node <- nodes() do
      Process.sleep(500)
      command(:kill, node)
      Process.sleep(3000)
      command(:start, node)
    end

    :atomics.put(done, 1, 1)
    counts = clients |> Enum.flat_map(&Task.await(&1, :infinity)) |> Enum.frequencies()
    assert map_size(counts) == 20
    for {key, n} <- counts, do: assert(count(key) == {:ok, n})
  end
end
