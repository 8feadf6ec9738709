# SPDX-License-Identifier: Apache-2.0
defmodule Banyan.Request do
  @moduledoc false
  # Sends one request until it has an answer, or its time is over.
  #
  # A request that had no effect goes to another node. One whose outcome is unknown does so only if it is repeatable.
  # Each attempt gets all the time that is left. It is given up early only if its node has become silent.
  #
  # An error is a map with the fields of Banyan.Error, and the :reason that Banyan.call/4 returns.

  alias Banyan.{Nodes, Validation}

  @default_timeout 10_000
  @max_timeout 600_000
  # An answer to a timeout needs time to arrive.
  @slack 100
  @silence_poll 250
  # The node refused the request before the gateway saw it.
  @overloaded [:"banyan.mailbox_full", :"banyan.node_busy"]
  @waits [:await, :watch, :follow]
  @reads [:peek, :page, :page_log, :repeatable] ++ @waits

  @doc "Runs a request of the gateway, which is a map."
  def run({client, _} = view, fields) do
    metadata = %{client: client, op: fields.op, name: fields[:name]}

    Banyan.Telemetry.span(:request, metadata, fn ->
      if Node.alive?() do
        outcome(with :ok <- validate(fields), do: run_quietly(view, fields))
      else
        outcome({:error, error(:unavailable, Nodes.not_distributed())})
      end
    end)
  end

  @doc "Returns the error of a request that every service refuses, or `:ok`. An invalid timeout raises."
  def validate(fields) do
    timeout!(fields)
    with {:invalid, code, text} <- Validation.check(fields), do: {:error, %{error(:invalid, text) | code: code}}
  end

  @doc "Runs a request without validation or telemetry."
  def run_quietly(view, fields) do
    timeout = timeout!(fields)
    fields = Map.delete(fields, :timeout)

    request = %{
      view: view,
      fields: fields,
      deadline: now() + timeout,
      repeatable: repeatable(fields),
      tried: [],
      attempts: 0,
      # The last error of a node, and whether any attempt may have taken effect.
      last: nil,
      doubt: false
    }

    next(request)
  end

  defp timeout!(fields) do
    case Map.get(fields, :timeout, @default_timeout) do
      timeout when timeout in 1..@max_timeout -> timeout
      other -> raise ArgumentError, ":timeout must be 1 to #{@max_timeout} milliseconds, got: #{inspect(other)}"
    end
  end

  defp outcome({:error, error} = result), do: {result, %{result: error.class}}
  defp outcome(result), do: {result, %{result: :ok}}

  # Only the service knows whether a message is read-only.
  defp repeatable(%{once: once}) when once != nil, do: true
  defp repeatable(%{op: :call}), do: :ask
  defp repeatable(%{op: op}), do: op in [:start, :cancel] or op in @reads

  defp next(request) do
    rows = Nodes.list(request.view)

    case choose(rows, request) do
      nil -> retry(request, request.last || no_node(rows, request))
      {node, _, protocol} -> attempt(%{request | tried: [node | List.delete(request.tried, node)]}, node, protocol)
    end
  end

  # Prefers nodes that are up, and among them the one that this request has not tried for longest.
  defp choose(rows, request) do
    rank = fn {node, status, _} ->
      age = Enum.find_index(request.tried, &(&1 == node)) || length(request.tried)
      {status == :silent, status == :draining, -age, :rand.uniform()}
    end

    rows |> Enum.filter(&usable?(&1, request)) |> Enum.min_by(rank, fn -> nil end)
  end

  defp usable?({node, status, protocol}, request) do
    status in [:up, :draining, :silent] and (protocol > 1 or request.fields.op in [:call, :cast]) and
      node in Node.list(:connected)
  end

  defp no_node([], _request), do: error(:unavailable, "the client is not running, or has found no node: see its log")

  defp no_node(rows, request) do
    causes =
      for {node, status, protocol} <- Enum.take(Enum.sort(rows), 5) do
        case status do
          {:down, text} -> text
          _ when protocol == 1 -> "#{node} runs a release of Banyan that lacks #{request.fields.op}"
          :up -> "the connection to #{node} was lost"
          _ -> "#{node} is #{status}"
        end
      end

    error(:unavailable, causes |> Enum.uniq() |> Enum.join("; "))
  end

  defp attempt(request, node, protocol) do
    sender = start_sender(request, node, protocol)
    {result, request} = await(request, node, sender)

    case result do
      {:error, %{class: :unavailable} = error} ->
        retry(%{request | last: error}, error)

      {:error, %{class: :unknown} = error} ->
        request = %{ask_repeatable(request, :any) | last: error}
        request = %{request | doubt: request.doubt or request.fields.op not in @reads}
        if request.repeatable == true, do: retry(request, error), else: {:error, error}

      {:error, %{class: :invalid} = error} ->
        give_up(request, error)

      result ->
        result
    end
  end

  defp retry(request, error) do
    pause = max(min(request.attempts * request.attempts * 5, 250), error.retry_after || 0)

    if now() + pause < request.deadline do
      Process.sleep(pause)
      next(%{request | attempts: request.attempts + 1})
    else
      give_up(request, error)
    end
  end

  defp give_up(%{doubt: true}, error), do: {:error, reclassified(error, :unknown)}
  defp give_up(_request, %{class: :unknown} = error), do: {:error, reclassified(error, :unavailable)}
  defp give_up(_request, error), do: {:error, error}

  defp reclassified(error, class), do: %{error | class: class, reason: {:banyan, class, error.message}}

  # The sender is a process of its own, because a full connection suspends it beyond any timeout. It exits with the
  # caller, and the gateway then ends a wait.
  defp start_sender(request, node, protocol) do
    caller = self()
    fields = request.fields
    timeout = left(request)

    spawn_monitor(fn ->
      if fields.op in @waits, do: exit_with(caller)
      exit({:shutdown, {:answer, deliver(node, protocol, fields, timeout)}})
    end)
  end

  @doc "Kills the calling process when another one exits."
  def exit_with(owner) do
    dependent = self()

    spawn(fn ->
      Process.monitor(owner)
      Process.monitor(dependent)
      receive do: ({:DOWN, _, _, _, _} -> Process.exit(dependent, :kill))
    end)
  end

  defp await(request, node, {_, monitor} = sender) do
    receive do
      {:DOWN, ^monitor, _, _, {:shutdown, {:answer, result}}} -> {result, request}
      {:DOWN, ^monitor, _, _, reason} -> {no_answer(node, reason), request}
    after
      min(left(request) + @slack, poll_interval(request)) ->
        cond do
          now() >= request.deadline + @slack -> abandon(request, node, sender, :timeout)
          others = silent?(request, node) -> leave_silent(ask_repeatable(request, others), node, sender)
          true -> await(request, node, sender)
        end
    end
  end

  defp poll_interval(request), do: if(request.fields.op in @waits, do: 4 * @silence_poll, else: @silence_poll)

  defp leave_silent(%{repeatable: true} = request, node, sender), do: abandon(request, node, sender, :silent)
  defp leave_silent(request, node, sender), do: await(request, node, sender)

  defp abandon(request, node, {pid, monitor}, reason) do
    Process.exit(pid, :kill)
    Process.demonitor(monitor, [:flush])
    {no_answer(node, reason), request}
  end

  # Returns the nodes that answer if this one does not, and otherwise nil.
  defp silent?(request, node) do
    rows = Nodes.list(request.view)
    others = for {other, status, _} <- rows, status in [:up, :draining], do: other
    if others != [] and match?({_, :silent, _}, List.keyfind(rows, node, 0)), do: others
  end

  defp ask_repeatable(%{repeatable: :ask, view: {client, nodes}} = request, among) do
    view = {client, if(among == :any, do: nodes, else: among)}
    question = %{request.fields | op: :repeatable}

    deadline = min(request.deadline, now() + 2_000)
    asking = %{request | view: view, fields: question, deadline: deadline, repeatable: true, attempts: 0, last: nil}

    with true <- now() < deadline and Enum.any?(Nodes.list(view), &usable?(&1, asking)),
         {:ok, repeatable} <- next(asking) do
      %{request | repeatable: repeatable}
    else
      _ -> request
    end
  end

  defp ask_repeatable(request, _among), do: request

  defp deliver(node, protocol, fields, timeout) do
    case GenServer.call({:banyan_gateway, node}, term(protocol, fields, timeout), :infinity) do
      {:error, reason} when reason in @overloaded or elem(reason, 0) in @overloaded ->
        {:error, error(:unavailable, "#{node} is overloaded")}

      {:error, %{class: _, reason: _}} = result when protocol > 1 ->
        result

      {:error, reason} ->
        {:error, error_of(reason)}

      result ->
        result
    end
  catch
    :exit, {:noproc, _} -> {:error, error(:unavailable, "#{node} is not running with -erlang")}
    :exit, {reason, {GenServer, :call, _}} -> no_answer(node, reason)
  end

  defp term(1, fields, timeout) do
    {fields.op, fields.name, digits(fields.key), fields.value, %{once: digits(fields[:once]), timeout: timeout}}
  end

  defp term(_protocol, fields, timeout), do: Map.put(fields, :timeout, timeout)

  @doc "Returns a key as the service sees it."
  def digits(key), do: if(is_integer(key), do: Integer.to_string(key), else: key)

  defp no_answer(node, reason), do: {:error, error(:unknown, "no answer from #{node}: #{inspect(reason)}")}

  defp error(class, text) do
    %{class: class, code: nil, message: text, retry_after: nil, reason: {:banyan, class, text}}
  end

  # Reads the error of a node with protocol 1.
  defp error_of({:banyan, class, text}), do: error(class, text)
  defp error_of({:go_error, text} = reason), do: refusal(nil, text, reason)
  defp error_of({code, text} = reason) when is_atom(code) and is_binary(text), do: refusal(code, text, reason)
  defp error_of(code) when is_atom(code), do: refusal(code, Atom.to_string(code), code)
  defp error_of(reason), do: refusal(nil, inspect(reason), reason)

  defp refusal(code, text, reason), do: %{class: :refused, code: code, message: text, retry_after: nil, reason: reason}

  defp left(request), do: max(request.deadline - now(), 1)
  defp now, do: System.monotonic_time(:millisecond)
end
