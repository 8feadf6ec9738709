# SPDX-License-Identifier: Apache-2.0
defmodule Banyan.Client do
  @moduledoc """
  A client of a Banyan service that runs with `-erlang`. Add it to a supervision tree, after `Phoenix.PubSub` and what
  its workers need, and before the endpoint:

      {Banyan.Client, name: Shop, nodes: [:"shop@10.0.0.1", :"shop@10.0.0.2"], workers: [Shop.Mailer]}

  It stays connected to all nodes of the service, learns of new ones, and avoids those that are silent or draining.
  Requests run in the calling process.

  ## Errors and retries

  Every error is `{:error, %Banyan.Error{}}`, except that an unknown option or an invalid timeout raises.

  A request that had no effect goes to another node, until its timeout. So
  does one whose outcome is unknown, if it has `:once`, only reads, or starts or cancels something.

  All requests take the option `:timeout`: the milliseconds for all attempts, 10,000 by default and 600,000 at most.

  Keys, ids, the names of jobs and `:once` are binaries. An integer stands for its decimal digits.

  Everything except `call/4`, `cast/4` and `rpc/5` needs `service.Expose` in Go.

  When a Go node stops gracefully, its requests get the time of `-drain`, and then of `-http-stop-timeout`, to finish.
  A call to an entity on a node that has failed also waits for the failover.

  ## Values

  A Go struct is a map whose keys are atoms in snake case, or strings when you send it. `docs/wire.md` in the
  repository has the other types.

    * A key that the Go struct lacks is refused. A missing key leaves the zero value, unless the field has the tag
      `etf:",required"`.
    * `nil` is accepted for pointers, slices, maps, times and nested structs.
    * Pass a decimal as text: `Decimal.to_string(price, :normal)` for a Go `string`, and `Decimal.new/1` to read it.
    * A `Date` becomes a `time.Time` at midnight UTC. `DateTime.to_date/1` reverses that.
    * A `time.Time` arrives as a `DateTime` in UTC, with microsecond precision, or with second precision if it has no
      fraction. Outside this module, such as in a broadcast, a time with nanoseconds has an additional key, and so is
      not `==` to a parsed one. The tag `etf:",us"` omits that key.
    * A state has its stored fields. A `place.Map` is a map, and an embedded struct is a map under the name of its type.

  ## Invalid requests

  A request that breaks one of these rules fails as `:invalid`, without contacting the service:

  | Argument or option | Valid values |
  |---|---|
  | The key of an entity | 1 to 200 bytes of UTF-8 |
  | The id of a run | 1 to 128 bytes of UTF-8 |
  | The name of a job | Up to 200 bytes, and not empty in `cancel_job/4` |
  | `:once` | 1 to 255 bytes |
  | `:delay` | An integer of milliseconds, from 0 to 100 years |
  | `:limit` | 1 to 1,000 |
  | The encoded request | Up to 120 MiB |
  """

  alias Banyan.{Cookie, Discovery, Nodes, Request, Sandbox, Subscription}

  @type client :: atom
  @type key :: String.t() | integer
  @type entity :: {kind :: String.t(), key}
  @type run :: {workflow :: String.t(), id :: key}
  @type error :: {:error, Banyan.Error.t()}
  @type page(row) :: %{rows: [row], next: String.t() | nil}

  @typedoc "An entry of a log. In an edit, `:replaces` or `:deletes` is the cursor of an earlier entry."
  @type entry :: %{
          cursor: String.t(),
          time: DateTime.t(),
          entry: term,
          id: String.t(),
          replaces: String.t() | nil,
          deletes: String.t() | nil
        }

  @typedoc "The nodes of a service, or a source that is polled for them."
  @type nodes :: node | [node] | {:dns, String.t()} | (() -> [node]) | {module, atom, [term]}

  @type cookie :: String.t() | atom

  @typedoc "An option of `start_link/1`."
  @type start_option ::
          {:name, client}
          | {:nodes, nodes}
          | {:cookie, cookie | (() -> cookie) | nil}
          | {:testing, boolean | nil}
          | {:workers, [module]}
          | {:grace, non_neg_integer}
          | {:connect_timeout, non_neg_integer}

  @typedoc "The option that every request takes, in milliseconds."
  @type option :: {:timeout, 1..600_000}

  @type once_option :: option | {:once, key | nil}
  @type enqueue_option :: once_option | {:name, key | nil} | {:delay, non_neg_integer | nil} | {:urgent, boolean | nil}
  @type await_option :: option | {:timeout, :infinity}
  @type paging_option :: option | {:cursor, String.t() | nil} | {:limit, 1..1_000 | nil}
  @type page_option :: paging_option | {:prefix, [column] | nil}
  @type page_log_option :: paging_option | {:newest, boolean | nil}
  @type follow_option :: option | {:cursor, String.t() | nil} | {:last, 0..999 | nil}

  @typedoc "The value of a column of an index. An atom other than a boolean stands for its name."
  @type column :: String.t() | atom | number | DateTime.t() | NaiveDateTime.t() | Date.t()

  @max_timeout 600_000
  @max_last 999

  @doc false
  @spec child_spec([start_option]) :: Supervisor.child_spec()
  def child_spec(opts) do
    opts = Cookie.conceal(opts)
    %{id: opts[:name], start: {__MODULE__, :start_link, [opts]}, type: :supervisor}
  end

  @doc """
  Starts a client, and returns when it has tried every node. It also starts while the service is down.

  ## Options

    * `:name` - the atom that the other functions take. Required.
    * `:nodes` - some nodes of the service. One must be running, and it names the others. Required. Instead of a
      list it takes `{:dns, name}`, for nodes that are named after their IP address, or a function or
      `{module, function, args}` that returns a list. These are polled every two seconds.
    * `:cookie` - the service's cookie: a string, an atom, or a function that returns one when the client starts.
      Whitespace around a string is ignored. The client sets it for each node that it finds, and leaves the local
      node's own cookie unchanged. By default it connects with the local node's cookie. The setting remains after the
      client stops. The client keeps the value out of its child specification, state, logs and errors. Pass a function
      if the option travels through the arguments of your own supervisor.
    * `:testing` - if true, the client connects to nothing and needs no `:nodes`. See `Banyan.Testing`.
    * `:workers` - the `Banyan.Worker` modules whose jobs this node runs.
    * `:grace` - how many milliseconds running jobs may continue when the client stops; 15,000 by default. They
      then run again elsewhere. That does not use up an attempt, but a crash of the Elixir node does.
    * `:connect_timeout` - the longest time that the start waits for nodes; 5,000 by default.
  """
  @spec start_link([start_option]) :: Supervisor.on_start()
  def start_link(opts) do
    allowed = [:name, :nodes, :cookie, :testing, workers: [], grace: 15_000, connect_timeout: 5_000]
    opts = opts |> Cookie.conceal() |> Keyword.validate!(allowed)
    name = opts[:name]

    unless is_atom(name) and name not in [nil, Banyan] do
      raise ArgumentError, ":name must be an atom such as MyApp.Shop, got: #{inspect(name)}"
    end

    for worker <- opts[:workers], not (Code.ensure_loaded?(worker) and function_exported?(worker, :perform, 1)) do
      raise ArgumentError, "the worker #{inspect(worker)} has no function perform/1"
    end

    if opts[:testing], do: start_children(name, [{Sandbox, name}]), else: start_connected(name, opts)
  end

  defp start_connected(name, opts) do
    {nodes, source} = Discovery.parse!(opts[:nodes])

    config = %{
      name: name,
      nodes: nodes,
      source: source,
      cookie: Cookie.parse!(opts[:cookie]),
      workers: opts[:workers],
      grace: opts[:grace],
      discovers: true
    }

    # The runner stops first, because its jobs may still make requests.
    with {:ok, pid} <- start_children(name, [{Nodes, config}, {Banyan.Runner, config}]) do
      Nodes.await(name, opts[:connect_timeout])
      {:ok, pid}
    end
  end

  defp start_children(name, children) do
    Supervisor.start_link(children, strategy: :one_for_one, name: Module.concat(name, __MODULE__))
  end

  @doc "Returns the nodes that the client knows."
  @spec nodes(client) :: %{node => :connecting | :starting | :up | :draining | :stopping | :silent | :down}
  def nodes(client), do: Map.new(Nodes.list({client, :all}), fn {node, status, _} -> {node, Nodes.simple(status)} end)

  ## Entities

  @doc """
  Calls an entity or a singleton, and returns the handler's reply.

  With the option `:once`, an idempotency key of up to 255 bytes, the call takes effect once however often it is sent.
  """
  @spec call(client, Banyan.target(), term, [once_option]) :: {:ok, term} | error
  def call(client, target, message, opts \\ []), do: request(client, to(:call, target, message), opts, [:once])

  @doc "Sends a cast, and returns when it is on its way to the process. It is delivered at most once."
  @spec cast(client, Banyan.target(), term, [option]) :: :ok | error
  def cast(client, target, message, opts \\ []), do: request(client, to(:cast, target, message), opts, [])

  @doc "Calls a function of `Service.RPC` on any node."
  @spec rpc(client, module, atom, list, [option]) :: {:ok, term} | error
  def rpc(client, module, function, args, opts \\ []) when is_atom(module) and is_atom(function) and is_list(args) do
    request(client, %{op: :rpc, name: Atom.to_string(module), part: Atom.to_string(function), value: args}, opts, [])
  end

  ## Jobs

  @doc """
  Adds a job, and returns when it is durable.

  ## Options

    * `:once` - an idempotency key: a repeated request adds one job.
    * `:name` - replaces the job of this type that has the same name, and lets `cancel_job/4` find it.
    * `:delay` - milliseconds until the job is due.
    * `:urgent` - starts it before the waiting jobs of its type that are not urgent.
  """
  @spec enqueue(client, String.t(), term, [enqueue_option]) :: :ok | error
  def enqueue(client, type, args, opts \\ []) do
    {name, opts} = Keyword.pop(opts, :name)
    request(client, to(:enqueue, {type, name}, args), opts, [:once, :delay, :urgent])
  end

  @doc "Cancels the job that `enqueue/4` has given a name. It succeeds also if there is none."
  @spec cancel_job(client, String.t(), key, [option]) :: :ok | error
  def cancel_job(client, type, name, opts \\ []) do
    # With a key, an attempt that a paused node runs late cannot cancel a later job of this name.
    once = Base.encode64(:erlang.md5(:erlang.term_to_binary({make_ref(), System.os_time()})))
    request(client, Map.put(to(:cancel_job, {type, name}, nil), :once, once), opts, [])
  end

  ## Workflows

  @doc "Starts a run, unless one with this id exists."
  @spec start_workflow(client, run, term, [option]) :: :ok | error
  def start_workflow(client, {_, _} = run, input, opts \\ []), do: request(client, to(:start, run, input), opts, [])

  @doc "Sends a signal to a run, even before its start. The run keeps it until it is awaited. It takes `:once`."
  @spec signal(client, run, String.t(), term, [once_option]) :: :ok | error
  def signal(client, {_, _} = run, signal, value, opts \\ []) do
    request(client, Map.put(to(:signal, run, value), :part, signal), opts, [:once])
  end

  @doc "Cancels a run, which then undoes its steps."
  @spec cancel_workflow(client, run, [option]) :: :ok | error
  def cancel_workflow(client, {_, _} = run, opts \\ []), do: request(client, to(:cancel, run, nil), opts, [])

  @doc """
  Waits for the result of a run, also of one that has not been started.

  The error of a run has the class `:refused`. At the timeout, which may be `:infinity` here, it is `:unavailable`.
  The error of a canceled run has the code `:"banyan_workflow.canceled"`.
  """
  @spec await(client, run, [await_option]) :: {:ok, term} | error
  def await(client, {_, _} = run, opts \\ []) do
    if opts[:timeout] == :infinity do
      with {:error, %{class: :unavailable}} = error <- await(client, run, Keyword.put(opts, :timeout, @max_timeout)) do
        if Node.alive?() and not Sandbox.running?(client), do: await(client, run, opts), else: error
      end
    else
      request(client, to(:await, run, nil), opts, [])
    end
  end

  ## Reads

  @doc "Returns the committed state of an entity without starting it, or `nil` if nothing is stored."
  @spec peek(client, entity, [option]) :: {:ok, map | nil} | error
  def peek(client, {_, _} = entity, opts \\ []), do: request(client, to(:peek, entity, nil), opts, [])

  @doc """
  Returns a page of an index of a kind.

  ## Options

    * `:prefix` - a list with the values of the first columns.
    * `:cursor` - the `:next` of the page before.
    * `:limit` - 100 by default, and 1,000 at most.
  """
  @spec page(client, String.t(), String.t(), [page_option]) :: {:ok, page(%{key: String.t(), state: map})} | error
  def page(client, kind, index, opts \\ []) do
    {prefix, opts} = Keyword.pop(opts, :prefix, [])
    request(client, %{op: :page, name: kind, part: index, value: prefix}, opts, [:cursor, :limit])
  end

  @doc "Returns a page of an entity's log. It takes `:cursor` and `:limit`, and `newest: true` to go backward."
  @spec page_log(client, entity, String.t(), [page_log_option]) :: {:ok, page(entry)} | error
  def page_log(client, {_, _} = entity, log, opts \\ []) do
    request(client, Map.put(to(:page_log, entity, nil), :part, log), opts, [:cursor, :limit, :newest])
  end

  ## Subscriptions

  @doc """
  Returns the committed state of an entity, and subscribes the calling process to its changes.

  The process receives `{:banyan, subscription, {:state, state}}`, with `nil` while nothing is stored. It skips states
  that are replaced before they are read.

  A subscription continues through deploys and outages. It ends with its process, with `unsubscribe/1`, or with the
  message `{:banyan, subscription, {:error, error}}` if the service can no longer answer it.

  That happens after a deploy that does not expose the kind, and at a gap in a log. A subscription pauses while the
  subscriber has 1,000 messages waiting, and while all Go nodes are draining. It is itself a process, so monitor it if
  you need to know that it was killed.
  """
  @spec watch(client, entity, [option]) :: {:ok, subscription :: pid, map | nil} | error
  def watch(client, {_, _} = entity, opts \\ []) do
    fields = to(:watch, entity, nil)

    with {:ok, %{state: state, cursor: cursor}} <- request(client, fields, opts, []) do
      {:ok, Subscription.start(client, fields, cursor), state}
    end
  end

  @doc """
  Subscribes the calling process to an entity's log, as `watch/3` does to its state.

  The process receives `{:banyan, subscription, {:entry, t:entry/0}}` for each entry and each edit, once and in order.
  It begins with the oldest entry, unless one of these options is given:

    * `:cursor` - begins after this entry.
    * `:last` - begins with this many of the latest entries, 0 to 999.
  """
  @spec follow(client, entity, String.t(), [follow_option]) :: {:ok, subscription :: pid} | error
  def follow(client, {_, _} = entity, log, opts \\ []) do
    {from, opts} = opts |> Keyword.validate!([:cursor, :last, :timeout]) |> Keyword.split([:cursor, :last])

    with {:ok, cursor} <- first_cursor(client, entity, log, from[:cursor], from[:last], opts) do
      {:ok, Subscription.start(client, Map.put(to(:follow, entity, nil), :part, log), cursor)}
    end
  end

  # A subscription always has a cursor, so that it misses nothing between two requests.
  defp first_cursor(client, entity, log, nil, last, opts) when last in 0..@max_last do
    with {:ok, %{rows: rows}} <- newest(client, entity, log, last + 1, nil, opts) do
      {:ok, if(length(rows) > last, do: List.last(rows).cursor)}
    end
  end

  defp first_cursor(_client, _entity, _log, nil, last, _opts) when last != nil do
    raise ArgumentError, ":last must be 0 to #{@max_last}, got: #{inspect(last)}"
  end

  defp first_cursor(client, entity, log, cursor, _last, opts) do
    with {:ok, _} <- page_log(client, entity, log, [cursor: cursor, limit: 1] ++ opts), do: {:ok, cursor}
  end

  # A page of large entries ends early.
  defp newest(client, entity, log, count, cursor, opts) do
    with {:ok, %{rows: rows, next: next}} when next != nil and length(rows) < count <-
           page_log(client, entity, log, [newest: true, limit: count, cursor: cursor] ++ opts),
         {:ok, older} <- newest(client, entity, log, count - length(rows), next, opts) do
      {:ok, %{older | rows: rows ++ older.rows}}
    end
  end

  @doc "Ends a subscription, and removes its messages from the mailbox of the calling process."
  @spec unsubscribe(pid) :: :ok
  def unsubscribe(subscription), do: Subscription.stop(subscription)

  defp to(op, {name, key}, value), do: %{op: op, name: name, key: key, value: value}
  defp to(op, singleton, value), do: to(op, {singleton, nil}, value)

  defp request(client, fields, opts, allowed) do
    opts = Keyword.validate!(opts, [:timeout | allowed])
    fields = Enum.into(opts, fields)

    cond do
      is_atom(client) and :ets.whereis(client) != :undefined ->
        result(Request.run({client, :all}, fields))

      Sandbox.running?(client) ->
        Sandbox.request(client, fields, opts)

      restarting?(client) ->
        result(Request.run({client, :all}, fields))

      true ->
        raise ArgumentError, "the client #{inspect(client)} is not running: add Banyan.Client to a supervision tree"
    end
  end

  defp restarting?(client), do: is_atom(client) and Process.whereis(Module.concat(client, __MODULE__)) != nil

  @doc false
  def result({:ok, value}), do: {:ok, native(value)}
  def result({:error, error}), do: {:error, struct(Banyan.Error, error)}
  def result(:ok), do: :ok

  # Go adds a key for the nanoseconds of a time, with which a DateTime equals no other.
  @doc false
  def native(%{__struct__: DateTime, nanosecond: _, microsecond: {microsecond, _}} = time) do
    %{Map.delete(time, :nanosecond) | microsecond: {microsecond, 6}}
  end

  def native(%{} = map), do: :maps.from_list(native(:maps.to_list(map)))
  def native([head | tail]), do: [native(head) | native(tail)]
  def native(tuple) when is_tuple(tuple), do: tuple |> Tuple.to_list() |> native() |> List.to_tuple()
  def native(other), do: other
end
