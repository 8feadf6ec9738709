# SPDX-License-Identifier: Apache-2.0
defmodule CrashTest do
  use ExUnit.Case

  @moduletag :capture_log

  # This module is both the worker and a handler of :logger.
  def perform(%Banyan.Job{args: function}), do: function.()

  def log(%{meta: %{banyan_job: _}} = event, %{config: test}), do: send(test, {:logged, event})
  def log(_event, _config), do: :ok

  setup do
    :ok = :logger.add_handler(:crash_test, __MODULE__, %{config: self()})
    on_exit(fn -> :logger.remove_handler(:crash_test) end)
    start_supervised!({Banyan.Runner, %{name: Crashing, workers: [__MODULE__], grace: 0}})
    :ok
  end

  defp crash_reason(function, timeout \\ nil) do
    job = %{id: "id", worker: __MODULE__, attempt: 1, args: function, owner: self(), timeout: timeout}
    send(Banyan.Runner.whereis(Crashing), {:perform, job})
    assert_receive {:error, _text, 0}
    assert_receive {:logged, %{level: :error, meta: %{banyan_job: "id", crash_reason: reason}}}
    refute_received {:logged, _}
    reason
  end

  defp linked(function) do
    fn ->
      spawn_link(function)
      receive do: (:never -> :ok)
    end
  end

  test "an error is an exception, a throw is :nocatch, and an exit is its reason" do
    assert {%RuntimeError{message: "broken"}, [{__MODULE__, _, _, _} | _]} = crash_reason(fn -> raise "broken" end)
    assert {%ArithmeticError{}, [_ | _]} = crash_reason(fn -> :erlang.error(:badarith) end)
    assert {{:nocatch, :ball}, [_ | _]} = crash_reason(fn -> throw(:ball) end)
    assert {:gone, [_ | _]} = crash_reason(fn -> exit(:gone) end)
  end

  test "an unknown result does not count as success" do
    job = %{id: "id", worker: __MODULE__, attempt: 1, args: fn -> false end, owner: self(), timeout: nil}
    send(Banyan.Runner.whereis(Crashing), {:perform, job})
    assert_receive {:discard, text, 0}
    assert text =~ "returned false"
  end

  test "a job that is killed at its timeout is logged" do
    assert crash_reason(fn -> receive do: (:never -> :ok) end, 1) == {:timeout, []}
  end

  test "an exit signal is logged in the same forms" do
    assert {%ArithmeticError{}, [_ | _]} = crash_reason(linked(fn -> :erlang.error(:badarith) end))
    assert {{:nocatch, :ball}, [_ | _]} = crash_reason(linked(fn -> throw(:ball) end))
    assert {:gone, []} = crash_reason(linked(fn -> exit(:gone) end))
    assert {:killed, []} = crash_reason(fn -> Process.exit(self(), :kill) end)
  end
end
