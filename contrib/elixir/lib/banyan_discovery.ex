# SPDX-License-Identifier: Apache-2.0
defmodule Banyan.Discovery do
  @moduledoc false
  # Polls the source of a client's nodes, in a process of its own because a lookup can block.

  @interval 2_000
  @lookup_timeout 5_000
  @mapper_timeout 1_000

  @doc "Splits the option `:nodes` into fixed nodes and a source, which may be nil."
  def parse!({:dns, name} = source) when is_binary(name), do: {[], source}
  def parse!({m, f, args} = source) when is_atom(m) and is_atom(f) and is_list(args), do: {[], source}
  def parse!(source) when is_function(source, 0), do: {[], source}
  def parse!(nodes), do: {Banyan.Nodes.validate!(nodes), nil}

  @doc "Sends the calling process `{:discovered, {:ok, nodes} | {:error, text}}`, again and again."
  def start_link(source) do
    keeper = self()
    spawn_link(fn -> poll(keeper, source) end)
  end

  defp poll(keeper, source) do
    send(keeper, {:discovered, bounded_lookup(source)})
    Process.sleep(@interval)
    poll(keeper, source)
  end

  defp bounded_lookup(source) do
    poller = self()

    {pid, monitor} =
      spawn_monitor(fn ->
        Banyan.Request.exit_with(poller)
        exit({:shutdown, {:result, safe_lookup(source)}})
      end)

    receive do
      {:DOWN, ^monitor, _, _, {:shutdown, {:result, result}}} -> result
      {:DOWN, ^monitor, _, _, reason} -> {:error, "the lookup of :nodes has exited: #{inspect(reason)}"}
    after
      @lookup_timeout ->
        Process.exit(pid, :kill)
        Process.demonitor(monitor, [:flush])
        {:error, "the lookup of :nodes has timed out"}
    end
  end

  defp safe_lookup(source) do
    {:ok, source |> lookup() |> Banyan.Nodes.validate!()}
  catch
    kind, reason -> {:error, "the lookup of :nodes has failed: " <> Exception.format_banner(kind, reason)}
  end

  defp lookup({:dns, name}) do
    addresses = Enum.flat_map([:inet, :inet6], &addresses(name, &1))
    if addresses == [], do: raise("#{name} has no address in DNS")

    options = [max_concurrency: 64, timeout: @mapper_timeout, on_timeout: :kill_task]
    nodes = for {:ok, nodes} <- Task.async_stream(addresses, &nodes_at/1, options), n <- nodes, n != node(), do: n
    if nodes == [], do: raise("no port mapper at #{name} lists a node: start the service with -erlang")
    nodes
  end

  defp lookup({module, function, args}), do: apply(module, function, args)
  defp lookup(function), do: function.()

  defp addresses(name, family) do
    case :inet.getaddrs(String.to_charlist(name), family, 1_500) do
      {:ok, addresses} -> Enum.uniq(addresses)
      {:error, _} -> []
    end
  end

  # A pod of a Deployment has a random name, which only its port mapper knows.
  defp nodes_at(address) do
    case :erl_epmd.names(address) do
      {:ok, names} -> for {name, _port} <- names, do: :"#{name}@#{:inet.ntoa(address)}"
      {:error, _} -> []
    end
  end
end
