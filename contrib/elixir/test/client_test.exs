# SPDX-License-Identifier: Apache-2.0
defmodule ClientTest do
  use ExUnit.Case
  import Cluster
  alias Banyan.{Client, Error}

  @moduletag :capture_log
  @moduletag :service

  defmodule Worker do
    @behaviour Banyan.Worker

    @impl true
    def perform(%Banyan.Job{args: %{do: what}} = job) do
      Process.flag(:trap_exit, true)
      send(ClientTest, {:performing, job.args.tag, job, self()})

      case {what, job.attempt} do
        {"ok", _} -> :ok
        {"fail", _} -> {:error, ~c"no luck"}
        {"raise once", 1} -> raise "broken"
        {"raise once", _} -> {:ok, :ignored}
        {"ask", _} -> receive(do: (result when not is_tuple(result) or elem(result, 0) != :EXIT -> result))
      end
    end

    def perform(job), do: {:ok, send(ClientTest, {:loose, job.args})}
  end

  defmodule LateWorker do
    defdelegate perform(job), to: Worker
  end

  setup do
    Process.register(self(), ClientTest)
    start_supervised!({Client, name: Shop, nodes: [hd(nodes())], workers: [Worker], grace: 200})
    :ok
  end

  defp say(key, text, more \\ []), do: Client.call(Shop, {"room", key}, Banyan.message(:say, [text: text] ++ more))
  defp enqueue(tag, what, opts \\ []), do: Client.enqueue(Shop, "task", %{tag: tag, do: what}, opts)

  defp waits do
    for node <- nodes(), reduce: 0 do
      sum ->
        gateway = :erpc.call(node, :erlang, :whereis, [:banyan_gateway])

        {:status, _, _, [_, _, _, _, [_, _, {:data, [{_, state}]}]]} =
          :erpc.call(node, :sys, :get_status, [gateway, 5000])

        sum + state["running"]
    end
  end

  test "the client learns of all nodes before its start returns" do
    assert Client.nodes(Shop) == Map.new(nodes(), &{&1, :up})
    assert_raise ArgumentError, ~r/is not running/, fn -> Client.call(Nobody, "totals", :count) end
    assert_raise ArgumentError, ~r/unknown keys \[:onec\]/, fn -> Client.call(Shop, "totals", :count, onec: "a") end
  end

  test "an error is the same from every node, and from a receipt" do
    add = Banyan.message(:add, by: 7)
    error = %Error{class: :refused, code: :sold_out, message: "sold out"}

    for key <- 1..12, opts <- [[], [once: 1], [once: 1]] do
      assert Client.call(Shop, {"counter", key}, add, opts) == {:error, error}
      assert Banyan.call(nodes(), {"counter", key}, add, opts) == {:error, {:sold_out, "adding 7: sold out"}}
      assert Banyan.call(nodes(), {"counter", -key}, Banyan.message(:add, by: -1), opts) == {:error, :negative}
    end

    assert {:error, %Error{class: :refused, code: nil, message: "the request failed"}} =
             Client.call(Shop, "totals", Banyan.message(:add, by: 13))
  end

  test "functions have the same errors" do
    assert {:ok, 1} = Client.rpc(Shop, :shop, :nap, [1])
    assert {:error, %Error{class: :refused, code: :sold_out}} = Client.rpc(Shop, :shop, :nap, [-1])
    assert {:error, %Error{class: :refused, code: nil, message: "the request failed"}} = Client.rpc(Shop, :shop, :nap, [-2])
    assert {:error, %Error{class: :internal}} = Client.rpc(Shop, :shop, :nap, [-3])
    assert {:error, %Error{class: :invalid, message: "argument 1" <> _}} = Client.rpc(Shop, :shop, :nap, [:long])
    assert {:error, %Error{class: :invalid}} = Client.rpc(Shop, :shop, :walk, [])
    assert {:error, %Error{class: :unknown}} = Client.rpc(Shop, :shop, :nap, [60_000], timeout: 100)
    eventually(fn -> waits() == 0 end, 500)
  end

  test "a function that passes on a refusal is not sent again" do
    assert {:error, %Error{class: :unknown}} = Client.rpc(Shop, :shop, :nap, [-4])
    assert {:exception, {:banyan, :unknown, _}, _} = catch_error(:erpc.call(hd(nodes()), :shop, :nap, [-5]))
  end

  test "a cancellation that arrives again leaves a later job alone" do
    cancel = %{op: :cancel_job, name: "task", key: "later", once: "c"}
    :ok = GenServer.call({:banyan_gateway, hd(nodes())}, cancel)
    :ok = enqueue("later", "ok", name: "later", delay: 500)
    :ok = GenServer.call({:banyan_gateway, List.last(nodes())}, cancel)
    assert_receive {:performing, "later", _, _}
  end

  test "a job does not outlive its runner, and a client remembers the nodes" do
    :ok = enqueue("traps", "ask")
    assert_receive {:performing, "traps", %{attempt: 1}, pid}
    monitor = Process.monitor(pid)
    # This waits for the monitor's signal, which the exit of another process could overtake.
    assert Process.alive?(pid)
    Process.exit(Banyan.Runner.whereis(Shop), :kill)
    assert_receive {:DOWN, ^monitor, _, _, :killed}
    assert_receive {:performing, "traps", %{attempt: 2}, pid}
    send(pid, {:error, :step, :reason, %{}})
    assert_receive {:performing, "traps", %{attempt: 3}, pid}
    send(pid, :ok)
    assert Enum.sort(:persistent_term.get({Banyan.Nodes, Shop, [hd(nodes())]})) == nodes()
  end

  test "a state has its stored fields, and values are Elixir's own" do
    assert {:ok, nil} = Client.peek(Shop, {"room", 42})
    assert {:ok, _} = say(42, "hi", seats: %{1 => "ann"}, style: [bold: true])
    {:ok, changed, 0} = DateTime.from_iso8601("2024-02-29T12:30:45.123456789Z")
    state = %{stamps: %{changed: changed}, topic: "hi", size: 1, seats: %{1 => "ann"}, scores: %{"hi" => %{points: 1}}}
    assert Client.peek(Shop, {"room", "42"}) == {:ok, state}
  end

  test "wrong requests are invalid, and say why" do
    for {result, text} <- [
          {say("a", "hi", style: [bald: true]), "unknown key bald"},
          {Client.peek(Shop, {"counter", "a"}), "service.Expose"},
          {Client.peek(Shop, {"room", ""}), "invalid key"},
          {Client.peek(Shop, {"room", :a}), "a binary or an integer"},
          {Client.enqueue(Shop, "task", %{tug: "a"}), "unknown key tug"},
          {Client.enqueue(Shop, "tusk", %{}), ~s("task")},
          {enqueue("a", "ok", delay: -1), "milliseconds"},
          {enqueue("a", "ok", name: String.duplicate("n", 5000)), "name"},
          {enqueue(:binary.copy("x", 130_000_000), "ok"), "too large"},
          {Client.cancel_job(Shop, "task", ""), "name"},
          {Client.start_workflow(Shop, {"approval", ""}, %{}), "invalid id"},
          {Client.await(Shop, {"approval", ""}), "invalid id"},
          {Client.signal(Shop, {"approval", "a"}, "verdikt", "yes"), "verdict"},
          {Client.signal(Shop, {"aproval", "a"}, "verdict", "yes"), "approval"},
          {Client.page(Shop, "room", "size", limit: 0), "limit"},
          {Client.page(Shop, "room", "size", prefix: [1]), "prefix"},
          {Client.follow(Shop, {"room", "a"}, "lines", cursor: "x"), "cursor"},
          {Client.call(Shop, {"banyan_workflow", "a"}, :get), "no kind"}
        ] do
      assert {^text, {:error, %Error{class: :invalid, message: message}}} = {text, result}
      assert message =~ text
    end
  end

  test "an index and a log are read page by page" do
    for key <- 1..5, _ <- 1..key, do: {:ok, _} = say("p#{key}", "paged")

    assert {:ok, %{rows: [%{key: "p1"}, %{key: "p2"}], next: next}} =
             Client.page(Shop, "room", "size", prefix: ["paged"], limit: 2)

    assert {:ok, %{rows: [%{key: "p3"}, _, _], next: nil}} =
             Client.page(Shop, "room", "size", prefix: ["paged"], cursor: next)

    assert {:ok, %{rows: [%{key: "p4", state: %{size: 4}}]}} = Client.page(Shop, "room", "size", prefix: [:paged, 4])

    assert {:ok, %{rows: [a, b], next: next}} = Client.page_log(Shop, {"room", "p3"}, "lines", limit: 2, newest: true)
    assert %{entry: %{text: "paged"}, time: %DateTime{}, replaces: nil, deletes: nil} = a
    assert a.cursor > b.cursor
    assert {:ok, %{rows: [_], next: nil}} = Client.page_log(Shop, {"room", "p3"}, "lines", cursor: next, newest: true)
  end

  test "a watcher gets the newest state, and a follower every entry and edit" do
    assert {:ok, watcher, nil} = Client.watch(Shop, {"room", "live"})
    assert {:ok, all} = Client.follow(Shop, {"room", "live"}, "lines", last: 0)
    cursors = for i <- 1..100, do: elem(say("live", "#{i}"), 1)
    assert_receive {:banyan, ^watcher, {:state, %{size: 100}}}

    for cursor <- cursors do
      assert_receive {:banyan, ^all, {:entry, entry}}
      assert entry.cursor == cursor
    end

    assert {:ok, latest} = Client.follow(Shop, {"room", "live"}, "lines", last: 2)
    assert_receive {:banyan, ^latest, {:entry, entry}}
    assert entry.entry == %{text: "99"}
    first = hd(cursors)
    {:ok, true} = Client.call(Shop, {"room", "live"}, Banyan.message(:unsay, cursor: first))
    assert_receive {:banyan, ^all, {:entry, %{deletes: ^first, entry: nil}}}

    for subscription <- [watcher, all, latest], do: :ok = Client.unsubscribe(subscription)
    refute_received {:banyan, _, _}
  end

  test "subscriptions and waits end with their process" do
    eventually(fn -> waits() == 0 end)

    owner =
      spawn(fn ->
        {:ok, _, _} = Client.watch(Shop, {"room", "quiet"})
        {:ok, _} = Client.follow(Shop, {"room", "quiet"}, "lines")
        Client.await(Shop, {"approval", "never"}, timeout: :infinity)
      end)

    eventually(fn -> waits() == 3 end)
    Process.exit(owner, :kill)
    eventually(fn -> waits() == 0 end, 500)
  end

  test "a workflow is started, signaled, awaited and canceled" do
    for id <- 1..4, do: :ok = Client.start_workflow(Shop, {"approval", id}, %{points: id})
    assert {:error, %Error{class: :unavailable}} = Client.await(Shop, {"approval", 1}, timeout: 200)

    for {id, verdict} <- [{1, "yes"}, {2, "sold out"}, {3, "broken"}] do
      assert :ok = Client.signal(Shop, {"approval", id}, "verdict", verdict, once: "v")
    end

    assert :ok = Client.cancel_workflow(Shop, {"approval", 4})
    assert {:ok, %{text: "yes 1"}} = Client.await(Shop, {"approval", 1})
    assert {:error, %Error{class: :refused, code: :sold_out}} = Client.await(Shop, {"approval", 2})
    assert {:error, %Error{class: :refused, code: nil, message: "the request failed"}} = Client.await(Shop, {"approval", 3})
    assert {:error, %Error{class: :refused, code: :"banyan_workflow.canceled"}} = Client.await(Shop, {"approval", 4})

    assert {:error, %Error{class: :refused, code: :"banyan_workflow.finished"}} =
             Client.cancel_workflow(Shop, {"approval", 1})

    assert {:error, %Error{class: :refused, code: :"banyan_workflow.not_found"}} =
             Client.cancel_workflow(Shop, {"approval", 5})
  end

  test "a job is added once, and retried with the same id until its limit" do
    for _ <- 1..3, do: :ok = enqueue("once", "ok", once: 7)
    :ok = enqueue("canceled", "ok", name: 7, delay: 1500)
    :ok = Client.cancel_job(Shop, "task", 7)
    :ok = enqueue("raises", "raise once")
    :ok = enqueue("fails", "fail")
    assert_receive {:performing, "once", %Banyan.Job{attempt: 1, worker: Worker, args: %{at: nil}}, _}
    assert_receive {:performing, "raises", %{attempt: 1, id: id}, _}
    assert_receive {:performing, "raises", %{attempt: 2, id: ^id}, _}
    for attempt <- 1..3, do: assert_receive({:performing, "fails", %{attempt: ^attempt}, _})
    refute_receive {:performing, _, _, _}, 2000
  end

  test "a job takes a map with strings as keys" do
    args = %{"id" => 1, "to" => "ann", "tags" => ["a", 2.5, true, nil], "user" => %{"name" => "ann"}}
    assert :ok = Client.enqueue(Shop, "loose", args)
    assert_receive {:loose, ^args}
  end

  test "a struct takes strings as keys, a date, and nil for a nested struct" do
    :ok = Client.enqueue(Shop, "task", %{"tag" => "params", "do" => "ok", "at" => ~D[2024-02-29], "bonus" => nil})
    assert_receive {:performing, "params", %{args: %{at: ~U[2024-02-29 00:00:00Z], bonus: %{points: 0}}}, _}
    assert {:ok, _} = Client.call(Shop, {"room", "params"}, Banyan.message(:say, %{"text" => "hi", "style" => nil}))
    assert {:error, %Error{class: :invalid}} = Client.enqueue(Shop, "task", %{"tag" => "a", tag: "b"})
  end

  test "nodes come from DNS" do
    start_supervised!({Client, name: ByName, nodes: {:dns, "localhost"}})
    assert Map.take(Client.nodes(ByName), nodes()) == Map.new(nodes(), &{&1, :up})
  end

  test "a function for the nodes may fail, which is logged" do
    answer = start_supervised!({Agent, fn -> nil end})

    log =
      ExUnit.CaptureLog.capture_log(fn ->
        start_supervised!({Client, name: ByFunction, nodes: fn -> Agent.get(answer, & &1) || raise "no registry" end})
        eventually(fn -> :sys.get_state(Module.concat(ByFunction, Banyan.Nodes)).warned end)
      end)

    assert log =~ ~r/ByFunction reaches no node: .*no registry/
    Agent.update(answer, fn _ -> [hd(nodes())] end)
    assert {:ok, nil} = Client.peek(ByFunction, {"room", "found"})
  end

  test "a snooze is no attempt, and a cancellation or a discard ends the job" do
    :ok = enqueue("snoozes", "ask")

    for _ <- 1..4 do
      assert_receive {:performing, "snoozes", %{attempt: 1}, pid}
      send(pid, {:snooze, {0.1, :seconds}})
    end

    :ok = enqueue("discards", "ask")

    for {tag, result} <- [{"snoozes", {:cancel, :obsolete}}, {"discards", {:discard, "invalid"}}] do
      assert_receive {:performing, ^tag, %{attempt: 1}, pid}
      send(pid, result)
    end

    refute_receive {:performing, _, _, _}, 1000
  end

  test "the process of a job is killed at its timeout, and when the job is canceled" do
    :ok = enqueue("hangs", "ask", name: "hangs")

    for attempt <- 1..2 do
      assert_receive {:performing, "hangs", %{attempt: ^attempt}, pid}
      monitor = Process.monitor(pid)
      if attempt == 2, do: :ok = Client.cancel_job(Shop, "task", "hangs")
      assert_receive {:DOWN, ^monitor, _, _, :killed}
    end

    refute_receive {:performing, _, _, _}, 1000
  end

  test "neither a missing worker nor one that stops costs an attempt" do
    :ok = Client.enqueue(Shop, "unmanned", %{tag: "late", do: "ask"})
    refute_receive {:performing, _, _, _}, 500
    late = {Client, name: Late, nodes: nodes(), workers: [LateWorker], grace: 100}
    start_supervised!(late)
    assert_receive {:performing, "late", %{attempt: 1}, first}
    stop_supervised!(Late)
    refute Process.alive?(first)
    start_supervised!(late)
    assert_receive {:performing, "late", %{attempt: 1}, second}
    send(second, :ok)
  end

  test "requests, jobs and nodes have telemetry events" do
    :persistent_term.put(:telemetry_listener, self())
    :ok = enqueue("traced", "ok")
    assert_receive {:telemetry, [:banyan, :request, :stop], %{client: Shop, op: :enqueue, name: "task", result: :ok}}
    assert_receive {:telemetry, [:banyan, :job, :stop], %{job: %Banyan.Job{args: %{tag: "traced"}}, result: :ok}}
    start_supervised!({Client, name: Lost, nodes: [:"nobody@127.0.0.1"]})
    assert_receive {:telemetry, [:banyan, :node, :status], %{client: Lost, status: :down}}

    assert {:error, %Error{class: :unavailable, message: "cannot connect" <> _}} =
             Client.peek(Lost, {"room", 1}, timeout: 50)
  end

  # Repeats a function in each of several tasks while during runs, and returns the number of repetitions by task.
  defp under_load(functions, during) do
    done = :atomics.new(1, [])

    tasks =
      for function <- functions do
        Task.async(fn ->
          Stream.iterate(1, &(&1 + 1))
          |> Stream.take_while(fn _ -> :atomics.get(done, 1) == 0 end)
          |> Stream.each(function)
          |> Enum.count()
        end)
      end

    during.()
    :atomics.put(done, 1, 1)
    Task.await_many(tasks, 60_000)
  end

  # Does what Phoenix.PubSub does to receive the broadcasts of other nodes.
  defp join_pubsub do
    start_supervised!(%{id: :pg, start: {:pg, :start_link, [Phoenix.PubSub]}})
    :ok = :pg.join(Phoenix.PubSub, Test.PubSub.Adapter, self())
  end

  @tag :faults
  test "a rolling deploy fails no request, and loses no entry and no broadcast" do
    join_pubsub()
    {:ok, follower} = Client.follow(Shop, {"room", "deploy"}, "lines")
    waiter = Task.async(fn -> Client.await(Shop, {"approval", "deploy"}, timeout: :infinity) end)

    naps =
      for key <- 1..6,
          do: fn i -> {:ok, ^i} = Client.call(Shop, {"room", "nap#{key}"}, Banyan.message(:nap, ms: 300)) end

    functions = for _ <- 1..4, do: fn _ -> {:ok, 700} = Client.rpc(Shop, :shop, :nap, [700]) end

    talk = fn i ->
      {:ok, _} = say("deploy", "#{i}")
      Process.sleep(20)
    end

    shout = fn i ->
      {:ok, true} = Client.call(Shop, {"room", "shout#{rem(i, 24)}"}, Banyan.message(:shout, seq: i))
      Process.sleep(5)
    end

    [said, shouted | _] =
      under_load([talk, shout] ++ naps ++ functions, fn ->
        for node <- nodes(), verb <- [:stop, :start], do: command(verb, node)
      end)

    for i <- 1..said do
      assert_receive {:banyan, ^follower, {:entry, %{entry: %{text: text}}}}
      assert text == "#{i}"
    end

    for i <- 1..shouted, do: assert_receive({:forward_to_local, "all", %{seq: ^i}, _})
    :ok = Client.start_workflow(Shop, {"approval", "deploy"}, %{points: 1})
    :ok = Client.signal(Shop, {"approval", "deploy"}, "verdict", "yes")
    assert {:ok, %{text: "yes 1"}} = Task.await(waiter, 20_000)
  end

  @tag :faults
  test "with a long grace, a deploy kills no job" do
    jobs =
      for tag <- ~w(a b c d e f g h) do
        :ok = Client.enqueue(Shop, "long", %{tag: tag, do: "ask"})
        assert_receive {:performing, ^tag, _, pid}
        Process.send_after(pid, :ok, 9_000)
        Process.monitor(pid)
      end

    for node <- nodes(), verb <- [:stop, :start], do: command(verb, node)
    for monitor <- jobs, do: assert_receive({:DOWN, ^monitor, _, _, :normal})
    refute_received {:performing, _, _, _}
  end

  @tag :faults
  test "a paused node fails no call that is read-only or has a key" do
    victim = List.last(nodes())
    watchers = for key <- 1..9, do: {key, elem(Client.watch(Shop, {"room", "pause#{key}"}), 1)}
    call = fn key, message, opts -> Client.call(Shop, {"room", "pause#{key}"}, message, [timeout: 30_000] ++ opts) end
    writers = for key <- 1..9, do: fn i -> {:ok, ^i} = call.(key, Banyan.message(:nap, ms: 20), once: i) end
    readers = for key <- 11..19, do: fn _ -> {:ok, 0} = call.(key, Banyan.message(:glance, ms: 20), []) end

    counts =
      under_load(writers ++ readers, fn ->
        command(:pause, victim)
        eventually(fn -> Client.nodes(Shop)[victim] == :silent end)
      end)

    for {{_, watcher}, count} <- Enum.zip(watchers, counts) do
      assert_receive {:banyan, ^watcher, {:state, %{size: ^count}}}
    end

    command(:continue, victim)
    eventually(fn -> Client.nodes(Shop)[victim] == :up end)
  end
end
