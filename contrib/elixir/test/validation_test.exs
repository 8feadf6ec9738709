# SPDX-License-Identifier: Apache-2.0
defmodule ValidationTest do
  use ExUnit.Case
  use Banyan.Testing, client: Strict
  alias Banyan.{Client, Error, Request}

  setup_all do
    start_supervised!({Client, name: Strict, testing: true})
    :ok
  end

  defp bytes(count), do: String.duplicate("k", count)

  # Returns requests to the gateway at and beyond each limit. None is wrong in a way that only the service can know.
  defp requests do
    call = %{op: :call, name: "counter", key: "limits", value: :count}
    cast = %{op: :cast, name: "counter", key: "limits", value: %{__struct__: BanyanTest.Reset}}
    enqueue = %{op: :enqueue, name: "loose", key: nil, value: %{}, delay: 86_400_000}
    cancel_job = %{op: :cancel_job, name: "loose", key: "limits"}
    page = %{op: :page, name: "room", part: "size", value: []}
    page_log = %{op: :page_log, name: "room", part: "lines", key: "limits"}
    start = %{op: :start, name: "approval", key: "limits", value: %{}}
    signal = %{op: :signal, name: "approval", part: "verdict", key: "limits", value: "yes"}
    reads = for op <- [:peek, :watch], do: %{op: op, name: "room"}
    runs = for op <- [:cancel, :await], do: %{op: op, name: "approval", timeout: 500}

    wrong = [:a, :"An atom", true, 1.5, [1], ~c"text", {1, 2}, %{}, self()]
    keys = ["", 0, -1, 2 ** 512 - 1, 2 ** 512, -(2 ** 512), <<255>>, bytes(200), bytes(201), String.duplicate("ü", 101)]

    for {bases, field, values} <- [
          {[call, cast, enqueue, cancel_job, page_log | reads], :key, keys ++ wrong},
          {[enqueue, cancel_job, page_log | reads], :key, [nil, :undefined]},
          {[start, signal | runs], :key, [nil, "", 7, <<255>>, bytes(128), bytes(129) | wrong]},
          {[call, enqueue, start], :name, wrong},
          {[signal, page, page_log], :part, wrong},
          {[call, enqueue, signal], :once, [nil, "", 0, <<255>>, bytes(255), bytes(256) | wrong]},
          {[enqueue], :delay, [nil, -1, 3_153_600_000_000, 3_153_600_000_001, 2 ** 64, "5" | wrong]},
          {[enqueue], :urgent, [nil, true, false, 1, 2 ** 64, "true", :yes, 1.5, {1}, %{}, [], [:a]]},
          {[page_log], :newest, [nil, true, false, 0, "true"]},
          {[page, page_log], :limit, [nil, -1, 0, 1, 1_000, 1_001, "20", :all, 1.5, 20.0, 2 ** 64]},
          {[page, page_log], :cursor, [nil, "" | wrong]},
          {[page], :value, [nil, ["a"], "a", 1, %{}, ["a" | "b"]]},
          {[%{op: :rpc, name: "shop", part: "nap"}], :value, [[1], [1 | 2]]}
        ],
        base <- bases,
        value <- values,
        do: Map.put(base, field, value)
  end

  defp refusal({:error, %{class: :invalid} = error}), do: error
  defp refusal(_other), do: :accepted

  @tag :service
  test "the client refuses exactly what the service refuses, with the same error" do
    start_supervised!({Client, name: Connected, nodes: Cluster.nodes()})

    differences =
      for request <- requests(),
          client = refusal(Request.validate(request)),
          service = refusal(Request.run_quietly({Connected, :all}, request)),
          client != service,
          do: %{request: request, client: client, service: service}

    assert differences == [], inspect(differences, pretty: true, limit: :infinity)
  end

  defp invalid_requests(client) do
    [
      Client.enqueue(client, "task", %{}, delay: -1),
      Client.enqueue(client, "task", %{}, urgent: 1),
      Client.enqueue(client, "task", %{}, once: ""),
      Client.enqueue(client, "task", %{}, name: bytes(201)),
      Client.enqueue(client, :task, %{}),
      Client.cancel_job(client, "task", ""),
      Client.call(client, {"counter", ""}, :count),
      Client.cast(client, {"counter", :ann}, :count),
      Client.start_workflow(client, {"approval", bytes(129)}, %{}),
      Client.signal(client, {"approval", 1}, :verdict, "yes"),
      Client.cancel_workflow(client, {"approval", nil}),
      Client.await(client, {"approval", ""}, timeout: :infinity),
      Client.peek(client, {"room", nil}),
      Client.watch(client, {"room", ""}),
      Client.follow(client, {"room", ""}, "lines"),
      Client.page(client, "room", "size", limit: 0),
      Client.page_log(client, {"room", 1}, "lines", limit: 1_001)
    ]
  end

  test "an invalid request reaches no stub and adds no job" do
    stub(Strict, :enqueue, fn _, _ -> flunk("the stub was called") end)
    [delay | _] = results = invalid_requests(Strict)
    for result <- results, do: assert({:error, %Error{class: :invalid}} = result)
    assert {:error, %Error{message: "invalid delay => -1: use 0 to 3153600000000 milliseconds"}} = delay
    refute_enqueued(Strict)
  end

  @tag :service
  test "a testing client and a connected one return the same errors" do
    start_supervised!({Client, name: Connected, nodes: Cluster.nodes()})
    assert invalid_requests(Strict) == invalid_requests(Connected)
  end

  test "a stub can make up its cursors" do
    stub(Strict, :page_log, fn _, _, opts -> {:ok, %{rows: [], next: opts[:cursor]}} end)
    assert {:ok, %{next: "second"}} = Client.page_log(Strict, {"room", 1}, "lines", cursor: "second")
  end
end
