# SPDX-License-Identifier: Apache-2.0
defmodule Banyan.Subscription do
  @moduledoc false
  # A process that asks for the next change of a state or a log, again and again, and sends it to its owner. It has the
  # cursor, so any node can answer, and a slow owner costs the service nothing.

  alias Banyan.{Client, Request}

  @poll 60_000
  # No more is fetched while the owner has this many messages waiting.
  @max_queue 1_000

  def start(client, fields, cursor) do
    owner = self()

    spawn(fn ->
      Request.exit_with(owner)
      if Banyan.Sandbox.running?(client), do: Process.sleep(:infinity)
      loop(client, owner, Map.put(fields, :timeout, @poll), cursor)
    end)
  end

  def stop(subscription) do
    monitor = Process.monitor(subscription)
    Process.exit(subscription, :kill)
    receive do: ({:DOWN, ^monitor, _, _, _} -> flush(subscription))
  end

  defp flush(subscription) do
    receive do
      {:banyan, ^subscription, _} -> flush(subscription)
    after
      0 -> :ok
    end
  end

  defp loop(client, owner, fields, cursor) do
    await_capacity(owner)

    case Client.result(Request.run_quietly({client, :all}, Map.put(fields, :cursor, cursor))) do
      {:ok, %{state: state, cursor: cursor}} ->
        send(owner, {:banyan, self(), {:state, state}})
        loop(client, owner, fields, cursor)

      {:ok, entries} ->
        for entry <- entries, do: send(owner, {:banyan, self(), {:entry, entry}})
        loop(client, owner, fields, List.last(entries).cursor)

      {:error, %{class: :unavailable}} ->
        loop(client, owner, fields, cursor)

      {:error, error} ->
        send(owner, {:banyan, self(), {:error, error}})
    end
  end

  defp await_capacity(owner) do
    with {:message_queue_len, waiting} when waiting >= @max_queue <- Process.info(owner, :message_queue_len) do
      Process.sleep(50)
      await_capacity(owner)
    end
  end
end
