# SPDX-License-Identifier: Apache-2.0
defmodule Banyan.Runner do
  @moduledoc false
  # Runs the attempts at jobs that Go nodes send, each in a linked process.
  #
  # An attempt has an owner, a Go process that waits for the outcome. The attempt is killed when its owner exits, and
  # also at its timeout, because the owner's node may be paused.

  use GenServer
  require Logger

  @max_text 1_000
  @seconds Map.new(
             for {unit, seconds} <- [second: 1, minute: 60, hour: 3600, day: 86_400, week: 604_800],
                 name <- [unit, :"#{unit}s"],
                 do: {name, seconds}
           )
  @max_snooze 100 * 365 * 24 * 3600

  def child_spec(config) do
    %{id: __MODULE__, start: {__MODULE__, :start_link, [config]}, shutdown: config.grace + 1_000}
  end

  def start_link(config), do: GenServer.start_link(__MODULE__, config, name: Module.concat(config.name, __MODULE__))

  def whereis(client), do: Process.whereis(Module.concat(client, __MODULE__))

  @impl true
  def init(config) do
    Process.flag(:trap_exit, true)
    {:ok, %{config: config, stopping: false, attempts: %{}, by_monitor: %{}}}
  end

  @impl true
  def handle_info(message, state), do: {:noreply, handle(message, state)}

  # Running attempts get the grace period. Those that are killed then run again elsewhere, as the same attempt.
  @impl true
  def terminate(_reason, state) do
    Process.unregister(Module.concat(state.config.name, __MODULE__))
    Process.send_after(self(), :grace_over, state.config.grace)
    finish(%{state | stopping: true})
  end

  defp finish(state) when map_size(state.attempts) == 0 do
    receive do
      {:perform, _} = message -> finish(handle(message, state))
    after
      0 -> :ok
    end
  end

  defp finish(state) do
    receive do
      :grace_over -> state.attempts |> Map.keys() |> Enum.reduce(state, &kill(&2, &1, stopping())) |> finish()
      message -> finish(handle(message, state))
    end
  end

  defp handle({:perform, job}, state) do
    if state.stopping or job.worker not in state.config.workers do
      answer(job.owner, stopping())
      state
    else
      start(state, job)
    end
  end

  defp handle({:outcome, pid, outcome}, state), do: close(state, pid, outcome)

  defp handle({:EXIT, pid, reason}, state) when is_map_key(state.attempts, pid) do
    %{id: id, worker: worker} = state.attempts[pid]
    text = exit_text(reason)
    Logger.error("#{inspect(worker)} failed: " <> text, banyan_job: id, crash_reason: signal_reason(reason))
    close(state, pid, failure(:error, text))
  end

  defp handle({:timeout, pid}, state) when is_map_key(state.attempts, pid) do
    %{id: id, worker: worker} = state.attempts[pid]
    text = "the process was killed at its timeout"
    Logger.error("#{inspect(worker)} failed: " <> text, banyan_job: id, crash_reason: {:timeout, []})
    kill(state, pid, failure(:error, text))
  end

  defp handle({:DOWN, monitor, _, _, _}, state), do: kill(state, state.by_monitor[monitor], nil)
  defp handle(_other, state), do: state

  defp start(state, job) do
    client = state.config.name
    runner = self()

    pid =
      spawn_link(fn ->
        # The link does not stop a worker that traps exits.
        Banyan.Request.exit_with(runner)
        send(runner, {:outcome, self(), perform(client, job)})
      end)

    monitor = Process.monitor(job.owner)
    timer = job.timeout && Process.send_after(self(), {:timeout, pid}, job.timeout)
    state = put_in(state.by_monitor[monitor], pid)
    put_in(state.attempts[pid], %{id: job.id, worker: job.worker, owner: job.owner, monitor: monitor, timer: timer})
  end

  defp kill(state, pid, outcome) when is_map_key(state.attempts, pid) do
    Process.exit(pid, :kill)
    close(state, pid, outcome)
  end

  defp kill(state, _pid, _outcome), do: state

  defp close(state, pid, outcome) when is_map_key(state.attempts, pid) do
    {attempt, attempts} = Map.pop(state.attempts, pid)
    Process.demonitor(attempt.monitor)
    if attempt.timer, do: Process.cancel_timer(attempt.timer)
    if outcome, do: answer(attempt.owner, outcome)
    %{state | attempts: attempts, by_monitor: Map.delete(state.by_monitor, attempt.monitor)}
  end

  defp close(state, _pid, _outcome), do: state

  # A full connection to one node must not suspend the runner.
  defp answer(owner, outcome) do
    with :nosuspend <- Process.send(owner, outcome, [:noconnect, :nosuspend]) do
      spawn(fn -> Process.send(owner, outcome, [:noconnect]) end)
    end
  end

  defp perform(client, job) do
    job =
      struct!(Banyan.Job, id: job.id, worker: job.worker, attempt: job.attempt, args: Banyan.Client.native(job.args))

    Logger.metadata(banyan_job: job.id)

    Banyan.Telemetry.span(:job, %{client: client, job: job}, fn ->
      outcome = outcome(job.worker.perform(job), job)
      {outcome, %{result: elem(outcome, 0)}}
    end)
  catch
    kind, reason ->
      Logger.error("#{inspect(job.worker)} failed: " <> Exception.format(kind, reason, __STACKTRACE__),
        crash_reason: crash_reason(kind, reason, __STACKTRACE__)
      )

      failure(:error, Exception.format_banner(kind, reason, __STACKTRACE__))
  end

  # Logger specifies these forms for the metadata :crash_reason, which error trackers read.
  defp crash_reason(:error, reason, stack), do: {Exception.normalize(:error, reason, stack), stack}
  defp crash_reason(:throw, value, stack), do: {{:nocatch, value}, stack}
  defp crash_reason(:exit, reason, stack), do: {reason, stack}

  # An exit signal has a stacktrace if a linked process has raised or thrown.
  defp signal_reason({{:nocatch, value}, [{_, _, _, _} | _] = stack}), do: crash_reason(:throw, value, stack)

  defp signal_reason({reason, [{_, _, _, _} | _] = stack} = signal) do
    crash_reason(:error, reason, stack)
  catch
    # The list only resembles a stacktrace.
    _, _ -> {signal, []}
  end

  defp signal_reason(reason), do: {reason, []}

  # An outcome is {kind, text, milliseconds}.
  defp outcome(:ok, _job), do: {:ok, "", 0}
  defp outcome({:ok, _}, _job), do: {:ok, "", 0}
  defp outcome({kind, reason}, _job) when kind in [:error, :cancel, :discard], do: failure(kind, reason)
  defp outcome(kind, _job) when kind in [:error, :cancel, :discard], do: failure(kind, kind)

  defp outcome(result, _job) when elem(result, 0) == :error, do: failure(:error, result)

  defp outcome({:snooze, {count, unit}}, job) when is_number(count) and is_map_key(@seconds, unit) do
    outcome({:snooze, count * @seconds[unit]}, job)
  end

  defp outcome({:snooze, seconds}, _job) when is_number(seconds) and seconds >= 0 and seconds <= @max_snooze do
    {:snooze, "snoozed", round(seconds * 1000)}
  end

  defp outcome({:snooze, other}, _job), do: failure(:error, "invalid snooze #{inspect(other)}: use a number of seconds")

  # Nothing shows whether the job has succeeded. A retry could repeat its effect, and :ok could lose it.
  defp outcome(other, job) do
    failure(
      :discard,
      "#{inspect(job.worker)}.perform/1 must return :ok or {:error, reason}, but returned #{inspect(other)}"
    )
  end

  defp stopping, do: {:stopping, "the Elixir node is stopping", 0}

  # Formatting a reason calls the worker's own code.
  defp exit_text(reason) do
    Exception.format_exit(reason)
  catch
    _, _ -> "the process has exited"
  end

  defp failure(kind, reason) do
    text = text(reason)
    {kind, binary_part(text, 0, min(byte_size(text), @max_text)), 0}
  end

  defp text(reason) when is_exception(reason), do: Exception.message(reason)
  defp text(reason) when is_binary(reason), do: reason

  defp text([_ | _] = reason),
    do: if(:io_lib.printable_unicode_list(reason), do: to_string(reason), else: inspect(reason))

  defp text(reason), do: inspect(reason)
end
