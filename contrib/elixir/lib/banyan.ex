# SPDX-License-Identifier: Apache-2.0
defmodule Banyan do
  @moduledoc """
  Calls the entities and singletons of a Banyan service, through any of its nodes.

      shop = [:"shop@10.0.0.1", :"shop@10.0.0.2", :"shop@10.0.0.3"]
      add = Banyan.message(:add_item, item: "tea", count: 2)
      {:ok, %{items: items}} = Banyan.call(shop, {"cart", "ann"}, add, once: order_id)

  The service must run with `-erlang` or `-erlang-nodes`. This module keeps no state and needs no supervision.
  """

  @typedoc "An entity as `{kind, key}`, or the name of a singleton."
  @type target :: {String.t(), String.t()} | String.t()

  @typedoc """
  An error that is not the handler's.

    * `:invalid`: the request is wrong, and had no effect.
    * `:unavailable`: it had no effect, and can be sent again.
    * `:unknown`: it may have taken effect. Send it again with the same `:once`.
    * `:internal`: the service has a defect, which it has logged. The request may have taken effect.
  """
  @type failure :: {:banyan, :invalid | :unavailable | :unknown | :internal, String.t()}

  @max_timeout 600_000
  # How long a node may be silent before a call with :once tries the next.
  @first_attempt 2_000
  # The node refused the request before the gateway saw it.
  @overloaded [:"banyan.mailbox_full", :"banyan.node_busy"]

  @doc "Builds the message that Go has registered as `\"%name\"`."
  @spec message(atom, Enumerable.t()) :: map
  def message(name, fields \\ []), do: fields |> Map.new() |> Map.put(:__struct__, name)

  @doc """
  Calls a handler, and returns `{:ok, reply}`, `{:error, reason}` for its error, or `{:error, t:failure/0}`.

  A request that had no effect is sent again, through the next node, until the timeout.

  ## Options

    * `:once` - an idempotency key of up to 255 bytes. With it, a request whose outcome is unknown is sent again, too,
      and takes effect once.
    * `:timeout` - milliseconds for all attempts; 10,000 by default, 600,000 at most.
  """
  @spec call([node] | node, target, term, keyword) :: {:ok, term} | {:error, failure | term}
  def call(nodes, target, message, opts \\ []) do
    request(:call, nodes, target, message, Keyword.validate!(opts, once: nil, timeout: 10_000))
  end

  @doc "Sends a cast, and returns when it is on its way to the process. It is delivered at most once."
  @spec cast([node] | node, target, term, keyword) :: :ok | {:error, failure}
  def cast(nodes, target, message, opts \\ []) do
    request(:cast, nodes, target, message, Keyword.validate!(opts, timeout: 10_000))
  end

  defp request(verb, nodes, target, message, opts) do
    {name, key} = if is_tuple(target), do: target, else: {target, nil}
    timeout = opts[:timeout]

    unless is_integer(timeout) and timeout in 1..@max_timeout do
      raise ArgumentError, ":timeout must be 1 to #{@max_timeout} milliseconds, got: #{inspect(timeout)}"
    end

    request = %{verb: verb, name: name, key: key, message: message, once: opts[:once], deadline: now() + timeout}
    attempt(in_order(List.wrap(nodes)), request, 0, :unavailable)
  end

  defp in_order([]), do: raise(ArgumentError, "no Banyan nodes were given")

  defp in_order(nodes) do
    unless Enum.all?(nodes, &is_atom/1), do: raise(ArgumentError, "node names must be atoms, got: #{inspect(nodes)}")
    connected = Node.list(:connected)
    nodes |> Enum.shuffle() |> Enum.sort_by(&(&1 not in connected))
  end

  # class is :unknown once an attempt may have taken effect.
  defp attempt([node | others], request, count, class) do
    case send_to(node, request, count) do
      {:error, {:banyan, failed, text}} when failed in [:unavailable, :unknown] ->
        class = if failed == :unknown, do: :unknown, else: class
        pause = min(count * count * 5, 250)

        if (failed == :unavailable or request.once != nil) and now() + pause < request.deadline do
          Process.sleep(pause)
          attempt(others ++ [node], request, count + 1, class)
        else
          {:error, {:banyan, class, text}}
        end

      {:error, {:banyan, :invalid, text}} when class == :unknown ->
        {:error, {:banyan, :unknown, text}}

      result ->
        result
    end
  end

  defp send_to(node, request, count) do
    # Connecting first tells a request that was never sent from one that was cut off.
    if node in Node.list(:connected) or within(min(left(request), @first_attempt), fn -> Node.connect(node) end) == {:ok, true} do
      timeout = if request.once, do: min(left(request), @first_attempt * (count + 1)), else: left(request)
      options = %{once: request.once, timeout: timeout}
      term = {request.verb, request.name, request.key, request.message, options}

      case within(timeout + 100, fn -> GenServer.call({:banyan_gateway, node}, term, :infinity) end) do
        {:ok, {:error, reason}} when reason in @overloaded or (is_tuple(reason) and elem(reason, 0) in @overloaded) ->
          {:error, {:banyan, :unavailable, "#{node} is overloaded"}}

        {:ok, result} ->
          result

        {:exit, {:noproc, _}} ->
          {:error, {:banyan, :unavailable, "#{node} is not running with -erlang"}}

        {:exit, reason} ->
          reason = with {cause, {GenServer, :call, _}} <- reason, do: cause
          {:error, {:banyan, :unknown, "no answer from #{node}: #{inspect(reason)}"}}
      end
    else
      {:error, {:banyan, :unavailable, "cannot connect to #{node}: check its name, the cookie and the port mapper"}}
    end
  end

  # Runs fun in another process. Node.connect/1 has no timeout, and that of GenServer.call/3 does not cover the time for
  # which a full connection suspends the sender.
  defp within(timeout, fun) do
    {pid, ref} = spawn_monitor(fn -> exit({:ok, fun.()}) end)

    receive do
      {:DOWN, ^ref, _, _, {:ok, _} = result} -> result
      {:DOWN, ^ref, _, _, reason} -> {:exit, reason}
    after
      timeout ->
        Process.exit(pid, :kill)
        Process.demonitor(ref, [:flush])
        {:exit, :timeout}
    end
  end

  defp left(request), do: max(request.deadline - now(), 1)
  defp now, do: System.monotonic_time(:millisecond)
end
