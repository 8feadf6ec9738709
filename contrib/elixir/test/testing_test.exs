# SPDX-License-Identifier: Apache-2.0
defmodule TestingTest do
  use ExUnit.Case, async: true
  use Banyan.Testing, client: Offline
  alias Banyan.{Client, Error}

  setup_all do
    start_supervised!({Client, name: Offline, testing: true})
    start_supervised!(%{id: Stranger, start: {Agent, :start_link, [fn -> nil end, [name: Stranger]]}})
    :ok
  end

  defp in_other_process(function, prepare \\ & &1) do
    run = fn -> receive(do: (:go -> exit({:result, function.()}))) end
    pid = Agent.get(Stranger, fn _ -> spawn(run) end)
    monitor = Process.monitor(pid)
    prepare.(pid)
    send(pid, :go)
    assert_receive {:DOWN, ^monitor, _, _, {:result, result}}
    result
  end

  test "stubs reach the test's own processes, and no others" do
    stub(Offline, :call, fn {"cart", 1}, :size, opts -> {:ok, opts[:once]} end)
    call = fn -> Client.call(Offline, {"cart", 1}, :size, once: 7) end
    assert {:ok, 7} = Task.await(Task.async(call))
    assert {:ok, 7} = Agent.get(start_supervised!({Agent, call}), & &1)
    test = self()
    spawn_link(fn -> send(test, call.()) end)
    assert_receive {:ok, 7}
    assert {:ok, 7} = in_other_process(call, &allow(Offline, &1))
    assert {:error, %Error{class: :unavailable}} = in_other_process(call)
  end

  test "concurrent tests have their own jobs" do
    :ok = Client.enqueue(Offline, "mail", :mine)
    test = self()

    other_test = fn ->
      Banyan.Sandbox.checkout(Offline, false)
      :ok = Client.enqueue(Offline, "mail", :theirs)
      assert_raise ArgumentError, ~r/another running test/, fn -> allow(Offline, test) end
      all_enqueued(Offline)
    end

    assert [%{args: :theirs}] = in_other_process(other_test)
    assert [%{args: :mine}] = all_enqueued(Offline)
  end

  test "jobs are added once, replaced and canceled" do
    for key <- [1, "1"], do: :ok = Client.enqueue(Offline, "mail", %{"to" => "ann", "n" => 1}, once: key)
    for delay <- [5, 9], do: :ok = Client.enqueue(Offline, "mail", %{to: "bob"}, name: 2, delay: delay)
    assert [%{once: "1"}, %{delay: 9}] = all_enqueued(Offline, type: "mail")
    assert_enqueued(Offline, name: 2)
    :ok = Client.cancel_job(Offline, "mail", "2")
    assert_raise ExUnit.AssertionError, ~r/"ann"/, fn -> assert_enqueued(Offline, args: %{to: "bob"}) end
    assert_raise ExUnit.AssertionError, fn -> refute_enqueued(Offline, args: %{to: "ann"}) end
  end

  test "a missing stub and an impossible result raise" do
    assert_raise RuntimeError, ~r/peek has no stub/, fn -> Client.watch(Offline, {"cart", 1}) end
    stub(Offline, :peek, fn _ -> {:error, :gone} end)
    assert_raise RuntimeError, ~r/never does/, fn -> Client.peek(Offline, {"cart", 1}) end
  end

  test "subscriptions start, and a wait ends" do
    stub(Offline, :peek, fn {"cart", 1} -> {:ok, %{size: 2}} end)
    stub(Offline, :await, fn _ -> {:error, %Error{class: :unavailable}} end)
    assert {:ok, watcher, %{size: 2}} = Client.watch(Offline, {"cart", 1})
    assert {:ok, _} = Client.follow(Offline, {"cart", 1}, "history", last: 5)
    assert :ok = Client.unsubscribe(watcher)
    assert {:error, _} = Client.await(Offline, {"checkout", 1}, timeout: :infinity)
  end
end
