# SPDX-License-Identifier: Apache-2.0
defmodule Banyan.Sandbox do
  @moduledoc false
  # Stands in for the service while a client has `testing: true`. It keeps the stubs and jobs of each test until its
  # teardown has ended. Stubs run in the process that makes the request.

  use GenServer

  alias Banyan.Request

  def start_link(client), do: GenServer.start_link(__MODULE__, nil, name: server(client))

  def running?(client), do: is_atom(client) and Process.whereis(server(client)) != nil

  defp server(client), do: Module.concat(client, __MODULE__)

  @doc "Makes the calling process a test. A shared test also gets the requests of processes that belong to none."
  def checkout(client, shared?), do: call(client, {:checkout, self(), shared?})

  def checkin(client, test), do: if(running?(client), do: call(client, {:checkin, test}))

  @doc "Runs a command for the test of the calling process."
  def command!(client, command) do
    with :no_test <- command(client, command), do: raise(ArgumentError, no_test(client))
  end

  defp command(client, command) do
    lineage = [self() | Process.get(:"$callers", [])] ++ Process.get(:"$ancestors", []) ++ parents(self())
    call(client, {:command, Enum.map(lineage, &GenServer.whereis/1), command})
  end

  defp parents(pid) do
    case Process.info(pid, :parent) do
      {:parent, parent} when is_pid(parent) and node(parent) == node() -> [parent | parents(parent)]
      _ -> []
    end
  end

  defp call(client, message) do
    unless running?(client), do: raise(ArgumentError, "start the client #{inspect(client)} with testing: true")
    GenServer.call(server(client), message)
  end

  defp no_test(client) do
    "#{inspect(self())} belongs to no test of #{inspect(client)}: use Banyan.Testing, " <>
      "and for a process that the test has not started, async: false or Banyan.Testing.allow/2"
  end

  @doc "Answers a request of `Banyan.Client`."
  def request(client, %{op: :watch} = fields, opts) do
    with {:ok, state} <- request(client, %{fields | op: :peek}, opts), do: {:ok, %{state: state, cursor: nil}}
  end

  def request(client, fields, opts) do
    with :ok <- Banyan.Client.result(Request.validate(fields)), do: dispatch(client, fields, opts)
  end

  defp dispatch(client, fields, opts) do
    {function, args} = signature(fields)
    opts = moved_options(fields) ++ opts

    case command(client, {:stub_of, function}) do
      :no_test ->
        {:error, %Banyan.Error{class: :unavailable, message: no_test(client)}}

      stub ->
        result = answer(stub, function, args, opts)
        if result == :ok and function in [:enqueue, :cancel_job], do: command(client, {function, fields})
        result
    end
  end

  # The client has turned these options into fields.
  defp moved_options(%{op: :page, value: prefix}) when prefix != [], do: [prefix: prefix]
  defp moved_options(%{op: :enqueue, key: name}) when name != nil, do: [name: name]
  defp moved_options(_fields), do: []

  # Returns the function of the client that has made a request, and its arguments.
  defp signature(%{op: op, name: name} = fields) do
    target = if fields[:key], do: {name, fields.key}, else: name

    case op do
      op when op in [:call, :cast] -> {op, [target, fields.value]}
      op when op in [:await, :peek] -> {op, [target]}
      :rpc -> {:rpc, [String.to_existing_atom(name), String.to_existing_atom(fields.part), fields.value]}
      :enqueue -> {:enqueue, [name, fields.value]}
      :cancel_job -> {:cancel_job, [name, fields.key]}
      :start -> {:start_workflow, [target, fields.value]}
      :signal -> {:signal, [target, fields.part, fields.value]}
      :cancel -> {:cancel_workflow, [target]}
      op when op in [:page, :page_log] -> {op, [target, fields.part]}
    end
  end

  defp answer(nil, function, _args, _opts) when function in [:enqueue, :cancel_job], do: :ok
  defp answer(nil, :page_log, _args, _opts), do: {:ok, %{rows: [], next: nil}}

  defp answer(nil, function, args, _opts) do
    raise "#{function} has no stub for #{inspect(args)}: add one with Banyan.Testing.stub/3"
  end

  defp answer(stub, function, args, opts) do
    result = apply(stub, if(is_function(stub, length(args)), do: args, else: args ++ [opts]))
    has_value? = function in [:call, :rpc, :await, :peek, :page, :page_log]

    case result do
      {:error, %Banyan.Error{}} -> result
      {:ok, _} when has_value? -> result
      :ok when not has_value? -> result
      _ -> raise "the stub of #{function} has returned #{inspect(result)}, which Banyan.Client.#{function} never does"
    end
  end

  @impl true
  def init(nil), do: {:ok, %{tests: %{}, owners: %{}, shared: nil}}

  @impl true
  def handle_call({:checkout, pid, shared?}, _from, state) do
    state = update_in(state.tests, &Map.put_new(&1, pid, %{stubs: %{}, jobs: [], keys: MapSet.new()}))
    state = put_in(state.owners[pid], pid)
    {:reply, :ok, %{state | shared: if(shared?, do: pid, else: state.shared)}}
  end

  def handle_call({:command, lineage, command}, _from, state) do
    case {Enum.find_value(lineage, state.shared, &state.owners[&1]), command} do
      {nil, _} ->
        {:reply, :no_test, state}

      {owner, {:allow, pid}} ->
        state = update_in(state.owners, &Map.put_new(&1, pid, owner))
        {:reply, if(state.owners[pid] == owner, do: :ok, else: :taken), state}

      {owner, command} ->
        {reply, test} = run(command, state.tests[owner])
        {:reply, reply, put_in(state.tests[owner], test)}
    end
  end

  def handle_call({:checkin, pid}, _from, state) do
    owners = Map.reject(state.owners, fn {_, owner} -> owner == pid end)
    shared = if state.shared != pid, do: state.shared
    {:reply, :ok, %{tests: Map.delete(state.tests, pid), owners: owners, shared: shared}}
  end

  defp run({:stub, function, stub}, test), do: {:ok, put_in(test.stubs[function], stub)}
  defp run({:stub_of, function}, test), do: {test.stubs[function], test}
  defp run(:jobs, test), do: {Enum.reverse(test.jobs), test}
  defp run({:cancel_job, fields}, test), do: {:ok, %{test | jobs: without_namesake(test.jobs, fields)}}

  defp run({:enqueue, fields}, test) do
    key = {fields.name, Request.digits(fields[:once])}

    if fields[:once] && key in test.keys do
      {:ok, test}
    else
      name = Request.digits(fields.key)
      job = %{type: fields.name, args: fields.value, name: name, once: Request.digits(fields[:once])}
      job = Map.merge(job, %{delay: fields[:delay] || 0, urgent: fields[:urgent] || false})
      {:ok, %{test | jobs: [job | without_namesake(test.jobs, fields)], keys: MapSet.put(test.keys, key)}}
    end
  end

  defp without_namesake(jobs, %{key: nil}), do: jobs

  defp without_namesake(jobs, %{name: type, key: name}) do
    Enum.reject(jobs, &(&1.type == type and &1.name == Request.digits(name)))
  end
end
