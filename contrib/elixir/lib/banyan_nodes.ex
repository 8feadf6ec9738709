# SPDX-License-Identifier: Apache-2.0
defmodule Banyan.Nodes do
  @moduledoc false
  # Keeps the connections to the nodes of a service, and knows which of them answer.
  #
  # Each node has a prober process, which connects and sends heartbeats. Both can block, so a node is silent if its last
  # answer is old, whatever its prober is doing. Requests read the table, and never call this process.

  use GenServer
  require Logger

  @heartbeat 500
  @silence 2_000
  @max_reconnect 1_000
  # How long a node is probed after it was last named by another node, or by a call of `Banyan`.
  @memory 60_000
  @shared_memory 600_000
  # How long a client may reach no node before it logs that, and how often it does so again.
  @outage 3_000
  @outage_reminder 60_000

  @typedoc "The nodes that a request may use: all in the table, or only some."
  @type view :: {client :: atom, [node] | :all}

  # A row of the table is {node, status, protocol, heard_at}. Its status is the one that the node has
  # reported, :connecting, or {:down, text}. The table has the name of the client.
  # Protocol 1 is that of nodes which take only calls and casts.

  def validate!(nodes) do
    nodes = List.wrap(nodes)
    if nodes == [], do: raise(ArgumentError, "no Banyan nodes were given")
    unless Enum.all?(nodes, &is_atom/1), do: raise(ArgumentError, "node names must be atoms, got: #{inspect(nodes)}")
    nodes
  end

  def start_link(config), do: GenServer.start_link(__MODULE__, config, name: Module.concat(config.name, __MODULE__))

  @doc "Returns a view of some nodes in the table that all calls of `Banyan` share."
  def shared(nodes) do
    rows = list({Banyan, nodes})

    cond do
      length(rows) < length(nodes) ->
        GenServer.start(__MODULE__, %{name: Banyan, nodes: [], workers: [], discovers: false}, name: __MODULE__)
        GenServer.call(__MODULE__, {:named, nodes}, :infinity)

      # Only a node that is down is ever forgotten.
      Enum.any?(rows, &match?({_, {:down, _}, _}, &1)) ->
        GenServer.cast(__MODULE__, {:named, nodes})

      true ->
        :ok
    end

    {Banyan, nodes}
  end

  @doc "Returns `{node, status, protocol}` for the nodes of a view. It is empty while the client restarts."
  def list({table, nodes}) do
    rows = if nodes == :all, do: :ets.tab2list(table), else: Enum.flat_map(nodes, &:ets.lookup(table, &1))
    for {node, _, protocol, _} = row <- rows, do: {node, status(row), protocol}
  rescue
    ArgumentError -> []
  end

  defp status({_, status, _, heard_at}) do
    if status in [:up, :draining, :stopping] and now() - heard_at > @silence, do: :silent, else: status
  end

  @doc "Waits until every node that is known has been tried."
  def await(client, timeout), do: await_until(client, now() + timeout)

  defp await_until(table, deadline) do
    looking? = looking?(table, deadline)

    if now() < deadline and (looking? or Enum.any?(list({table, :all}), &(elem(&1, 1) == :connecting))) do
      Process.sleep(10)
      await_until(table, deadline)
    end
  end

  defp looking?(client, deadline) do
    GenServer.call(Module.concat(client, __MODULE__), :lookup, max(deadline - now(), 0)) == :pending
  catch
    :exit, _ -> false
  end

  @impl true
  def init(config) do
    # The shared process must outlive the application whose call has started it.
    unless config.discovers, do: Process.group_leader(self(), Process.whereis(:init))
    Process.flag(:trap_exit, true)
    table = :ets.new(config.name, [:named_table, read_concurrency: true])
    Process.send_after(self(), :sweep, @heartbeat)

    state = %{
      config: config,
      table: table,
      probers: %{},
      named_at: %{},
      reported: %{},
      discovery: config[:source] && Banyan.Discovery.start_link(config.source),
      # The last result of the discovery: :pending, :ok or {:error, text}.
      lookup: if(config[:source], do: :pending, else: :ok),
      warn_at: now() + @outage,
      warned: false
    }

    {:ok, named(state, config.nodes ++ :persistent_term.get(memory_key(config), []))}
  end

  @impl true
  def handle_call({:named, nodes}, _from, state), do: {:reply, :ok, named(state, nodes)}
  def handle_call(:lookup, _from, state), do: {:reply, state.lookup, state}

  @impl true
  def handle_cast({:named, nodes}, state), do: {:noreply, named(state, nodes)}

  @impl true
  def handle_info({:probed, node, status, protocol, peers}, state) when is_map_key(state.probers, node) do
    # The peers come first, so that await/2 sees them.
    state = if state.config.discovers, do: learn(state, peers), else: state
    :ets.insert(state.table, {node, status, protocol, now()})
    {:noreply, report(state, node)}
  end

  def handle_info({:discovered, {:ok, nodes}}, state), do: {:noreply, named(%{state | lookup: :ok}, nodes)}
  def handle_info({:discovered, error}, state), do: {:noreply, %{state | lookup: error}}

  def handle_info({:banyan_gateway, node, :stopping}, state) do
    :ets.update_element(state.table, node, {2, :stopping})
    {:noreply, state}
  end

  def handle_info(:sweep, state) do
    Process.send_after(self(), :sweep, @heartbeat)
    nodes = Map.keys(state.probers)
    state = Enum.reduce(nodes, state, &report(&2, &1))
    state = if state.config.discovers, do: log_outage(state), else: state
    {:noreply, nodes |> Enum.filter(&forgotten?(state, &1)) |> Enum.reduce(state, &forget(&2, &1))}
  end

  def handle_info({:EXIT, pid, reason}, state) do
    if pid in [state.discovery | Map.values(state.probers)], do: {:stop, reason, state}, else: {:noreply, state}
  end

  def handle_info(_other, state), do: {:noreply, state}

  # The nodes of the configuration may be gone when this process restarts, so the others are kept outside it.
  defp learn(state, peers) do
    learned = named(state, peers)

    if map_size(learned.probers) > map_size(state.probers) do
      :persistent_term.put(memory_key(state.config), Map.keys(learned.probers))
    end

    learned
  end

  defp memory_key(config), do: {__MODULE__, config.name, config[:source] || config.nodes}

  defp named(state, nodes) do
    Enum.reduce(nodes, state, fn node, state ->
      state = put_in(state.named_at[node], now())
      if is_map_key(state.probers, node), do: state, else: start_prober(state, node)
    end)
  end

  defp start_prober(state, node) do
    :ets.insert(state.table, {node, :connecting, 0, 0})
    keeper = self()
    config = state.config
    put_in(state.probers[node], spawn_link(fn -> probe(keeper, config, node, 0) end))
  end

  defp forgotten?(state, node) do
    memory = if state.config.discovers, do: @memory, else: @shared_memory

    match?({:down, _}, state.reported[node]) and node not in state.config.nodes and
      now() - state.named_at[node] > memory
  end

  defp forget(state, node) do
    {prober, probers} = Map.pop(state.probers, node)
    Process.exit(prober, :kill)
    :ets.delete(state.table, node)
    %{state | probers: probers, named_at: Map.delete(state.named_at, node), reported: Map.delete(state.reported, node)}
  end

  defp report(state, node) do
    [{_, status, _}] = list({state.table, [node]})

    if simple(status) != simple(state.reported[node]) do
      Banyan.Telemetry.emit([:node, :status], %{}, %{client: state.config.name, node: node, status: simple(status)})
    end

    put_in(state.reported[node], status)
  end

  defp log_outage(state) do
    client = inspect(state.config.name)

    cond do
      Enum.any?(Map.values(state.reported), &(&1 in [:up, :draining])) ->
        if state.warned, do: Logger.info("Banyan client #{client} has reached a node")
        %{state | warn_at: now() + @outage, warned: false}

      now() >= state.warn_at ->
        Logger.warning("Banyan client #{client} reaches no node: #{causes(state)}")
        %{state | warn_at: now() + @outage_reminder, warned: true}

      true ->
        state
    end
  end

  defp causes(state) do
    of_lookup =
      case state.lookup do
        :ok -> []
        :pending -> ["the lookup of :nodes has not finished"]
        {:error, text} -> [text]
      end

    of_nodes = for {node, status} <- Enum.take(state.reported, 5), do: cause(node, status)
    (of_lookup ++ of_nodes) |> Enum.uniq() |> Enum.join("; ")
  end

  defp cause(_node, {:down, text}), do: text
  defp cause(node, status), do: "#{node} is #{status}"

  @doc "Returns the error of a node that has no name."
  def not_distributed do
    "this node is not distributed: start it with --name and --cookie, or in a release set RELEASE_DISTRIBUTION=name " <>
      "and RELEASE_COOKIE; in tests, give the client the option testing: true"
  end

  # OTP would log an error for each attempt.
  defp needs_long_name?(node), do: :net_kernel.longnames() == false and Atom.to_string(node) =~ ~r/@.*\./

  defp cannot_connect(node) do
    if needs_long_name?(node) do
      "cannot connect to #{node} from a node with a short name: use --name, or in a release RELEASE_DISTRIBUTION=name"
    else
      "cannot connect to #{node}: check its name, the cookie (the option :cookie, or RELEASE_COOKIE in a release) " <>
        "and the port mapper"
    end
  end

  @doc "Returns a status without its cause."
  def simple({:down, _}), do: :down
  def simple(status), do: status

  defp probe(keeper, config, node, failures) do
    {status, protocol, peers} = hello(keeper, config, node)
    send(keeper, {:probed, node, status, protocol, peers})

    case status do
      {:down, _} ->
        Process.sleep(min(50 * (failures + 1), @max_reconnect))
        probe(keeper, config, node, failures + 1)

      _ ->
        rest(keeper, node, if(status == :starting, do: 100, else: @heartbeat))
        probe(keeper, config, node, 0)
    end
  end

  # Ends early if the connection is lost, because broadcasts are lost until it is back.
  defp rest(keeper, node, time) do
    monitor = Process.monitor({:banyan_gateway, node})

    receive do
      {:DOWN, ^monitor, _, _, _} -> send(keeper, {:probed, node, {:down, "the connection to #{node} was lost"}, 0, []})
    after
      time -> Process.demonitor(monitor, [:flush])
    end
  end

  defp hello(keeper, config, node) do
    runner = Banyan.Runner.whereis(config.name)
    workers = if runner, do: config.workers, else: []
    hello = %{op: :hello, client: keeper, discovers: config.discovers, runner: runner, workers: workers}
    Banyan.Cookie.set(config[:cookie], node)

    with true <- not needs_long_name?(node) and Node.connect(node),
         {:ok, %{status: status, nodes: peers}} <- GenServer.call({:banyan_gateway, node}, hello, :infinity) do
      {status, 2, peers}
    else
      {:error, {:banyan, :invalid, _}} -> {:up, 1, []}
      {:error, _} -> {{:down, "#{node} is overloaded"}, 0, []}
      :ignored -> {{:down, not_distributed()}, 0, []}
      _ -> {{:down, cannot_connect(node)}, 0, []}
    end
  catch
    :exit, {:noproc, _} -> {{:down, "#{node} is not running with -erlang"}, 0, []}
    :exit, _ -> {{:down, "the connection to #{node} was lost"}, 0, []}
  end

  defp now, do: System.monotonic_time(:millisecond)
end
