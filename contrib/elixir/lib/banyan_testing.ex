# SPDX-License-Identifier: Apache-2.0
defmodule Banyan.Testing do
  @moduledoc """
  Helpers for ExUnit tests that run without a Go node. Start the client with `testing: true`, and then:

      use ExUnit.Case, async: true
      use Banyan.Testing, client: Shop

      test "a signup sends a mail" do
        stub(Shop, :call, fn {"account", "ann"}, _message -> {:ok, true} end)
        :ok = MyApp.sign_up("ann")
        job = assert_enqueued(Shop, type: "mail", args: %{to: "ann"})
        assert :ok = perform_job(Shop.Mailer, job.args)
      end

  Each test has its own stubs and jobs. It shares them with the processes that it starts, and with
  `async: false` with all processes. Any other process gets `:unavailable`, unless the test calls `allow/2`.

  To imitate a failure, let a stub return `{:error, %Banyan.Error{}}`.

  A request that every service refuses, such as one with a negative delay or an empty key, returns the service's
  `:invalid` error and reaches no stub. Values do not pass through Go, so their keys, types and stored size are not
  checked, and nothing is converted. Any cursor, and any name of a kind, job type or workflow, is accepted.

  ## Options

    * `:client` - the name of the client. Required.
    * `:import` - `true`, the default, imports all functions of this module, and `false` imports none. A list is passed
      to `import/2`, as in `import: [only: [stub: 3]]`.

  ## With Mox and Oban

  `Mox` also exports `stub/3`, and `use Oban.Testing` defines `perform_job`, `all_enqueued`, `assert_enqueued` and
  `refute_enqueued`. Next to either, turn the import off and call this module by name:

      use Oban.Testing, repo: MyApp.Repo
      use Banyan.Testing, client: Shop, import: false
      import Mox

      test "a signup sends a mail" do
        Banyan.Testing.stub(Shop, :call, fn {"account", "ann"}, _message -> {:ok, true} end)
        :ok = MyApp.sign_up("ann")
        Banyan.Testing.assert_enqueued(Shop, type: "mail")
      end
  """

  alias Banyan.{Request, Sandbox}

  @compile {:no_warn_undefined, ExUnit.Assertions}

  @typedoc "A job that a test has enqueued. An integer in `:name` or `:once` is stored as its decimal digits."
  @type job :: %{
          type: String.t(),
          args: term,
          name: String.t() | nil,
          once: String.t() | nil,
          delay: non_neg_integer,
          urgent: boolean
        }

  @typedoc "A condition on a field of `t:job/0`."
  @type filter ::
          {:type, String.t() | atom}
          | {:args, term}
          | {:name, Banyan.Client.key() | nil}
          | {:once, Banyan.Client.key() | nil}
          | {:delay, non_neg_integer}
          | {:urgent, boolean}

  @type perform_option :: {:id, String.t()} | {:attempt, pos_integer}

  @typedoc "A function of `Banyan.Client` that takes a stub."
  @type stubbed ::
          :call
          | :cast
          | :rpc
          | :enqueue
          | :cancel_job
          | :start_workflow
          | :signal
          | :cancel_workflow
          | :await
          | :peek
          | :page
          | :page_log

  @arities [
    call: 2,
    cast: 2,
    rpc: 3,
    enqueue: 2,
    cancel_job: 2,
    start_workflow: 2,
    signal: 3,
    cancel_workflow: 1,
    await: 1,
    peek: 1,
    page: 2,
    page_log: 2
  ]

  defmacro __using__(opts) do
    client = Keyword.fetch!(opts, :client)

    quote do
      unquote(imports(Keyword.get(opts, :import, true)))

      setup context do
        test = self()
        ExUnit.Callbacks.on_exit(fn -> Banyan.Sandbox.checkin(unquote(client), test) end)
        Banyan.Sandbox.checkout(unquote(client), !context[:async])
      end
    end
  end

  defp imports(true), do: quote(do: import(Banyan.Testing))
  defp imports(false), do: nil
  defp imports(opts) when is_list(opts), do: quote(do: import(Banyan.Testing, unquote(opts)))

  defp imports(other) do
    raise ArgumentError, ":import must be true, false or a list of options for import/2, got: #{Macro.to_string(other)}"
  end

  @doc """
  Makes a function of `Banyan.Client` return what `stub` returns. The stub takes the same arguments without the client,
  and with or without the options.

  A function without a stub raises, except that `enqueue` and `cancel_job` succeed, and logs are empty. `watch` uses the
  stub of `:peek`. A subscription sends nothing, so the test can send its messages.
  """
  @spec stub(Banyan.Client.client(), stubbed, function) :: :ok
  def stub(client, function, stub) do
    arity = @arities[function] || raise ArgumentError, "stub one of #{inspect(Keyword.keys(@arities))}"

    unless is_function(stub, arity) or is_function(stub, arity + 1) do
      raise ArgumentError, "the stub of #{function} must take #{arity} arguments, and optionally the options"
    end

    Sandbox.command!(client, {:stub, function, stub})
  end

  @doc "Shares the test's stubs and jobs with a process that it has not started."
  @spec allow(Banyan.Client.client(), GenServer.server()) :: :ok
  def allow(client, process) do
    pid = GenServer.whereis(process) || raise ArgumentError, "there is no process #{inspect(process)}"

    with :taken <- Sandbox.command!(client, {:allow, pid}) do
      raise ArgumentError, "#{inspect(process)} belongs to another running test: use async: false"
    end
  end

  @doc """
  Returns the jobs that the test has enqueued and not replaced or canceled, oldest first.

  The filter has fields of `t:job/0`. A map in `:args` matches if the job has at least its keys and values, whether the
  keys are atoms or strings.
  """
  @spec all_enqueued(Banyan.Client.client(), [filter]) :: [job]
  def all_enqueued(client, filter \\ []) do
    filter = filter |> Keyword.validate!([:type, :args, :name, :once, :delay, :urgent]) |> Map.new(&criterion/1)
    client |> Sandbox.command!(:jobs) |> Enum.filter(&matches?(&1, filter))
  end

  @doc "Returns the oldest job that matches the filter of `all_enqueued/2`, or fails the test."
  @spec assert_enqueued(Banyan.Client.client(), [filter]) :: job
  def assert_enqueued(client, filter) do
    case all_enqueued(client, filter) do
      [job | _] -> job
      [] -> flunk("Expected a job that matches #{inspect(filter)}", all_enqueued(client))
    end
  end

  @doc "Fails the test if a job matches the filter of `all_enqueued/2`."
  @spec refute_enqueued(Banyan.Client.client(), [filter]) :: :ok
  def refute_enqueued(client, filter \\ []) do
    case all_enqueued(client, filter) do
      [] -> :ok
      jobs -> flunk("Expected no job that matches #{inspect(filter)}", jobs)
    end
  end

  @doc """
  Runs a worker in the calling process, and returns its result. The options are `:id` and `:attempt`.

  Pass `args` as Go would: a struct has all its fields, with atoms as keys.
  """
  @spec perform_job(module, term, [perform_option]) :: term
  def perform_job(worker, args, opts \\ []) do
    opts = Keyword.validate!(opts, id: "test-#{System.unique_integer([:positive])}", attempt: 1)
    worker.perform(struct!(Banyan.Job, [worker: worker, args: args] ++ opts))
  end

  defp flunk(text, jobs), do: ExUnit.Assertions.flunk("#{text}, but found:\n\n#{inspect(jobs, pretty: true)}")

  defp criterion({field, key}) when field in [:name, :once], do: {field, Request.digits(key)}
  defp criterion({:type, type}), do: {:type, to_string(type)}
  defp criterion(other), do: other

  defp matches?(%DateTime{} = got, %DateTime{} = wanted), do: DateTime.compare(got, wanted) == :eq
  defp matches?([got | more], [wanted | rest]), do: matches?(got, wanted) and matches?(more, rest)

  defp matches?(%{} = got, %{} = wanted) when not is_struct(wanted) do
    got = Map.new(Map.to_list(got), fn {key, value} -> {text(key), value} end)
    Enum.all?(wanted, fn {key, value} -> is_map_key(got, text(key)) and matches?(got[text(key)], value) end)
  end

  defp matches?(got, wanted), do: got == wanted

  defp text(key), do: if(is_atom(key), do: Atom.to_string(key), else: key)
end
