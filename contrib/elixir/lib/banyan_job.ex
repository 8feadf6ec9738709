# SPDX-License-Identifier: Apache-2.0
defmodule Banyan.Job do
  @moduledoc """
  An attempt at a job, as `c:Banyan.Worker.perform/1` receives it.

    * `:args` - the argument that was enqueued. A Go struct is a map with atoms as keys.
    * `:id` - the same in all attempts. Pass it to other systems as their idempotency key.
    * `:worker` - the module that runs the job.
    * `:attempt` - from 1. Only failures count, so a job that was interrupted or snoozed repeats a number.
  """

  defstruct [:id, :worker, :args, :attempt]

  @typedoc "A job whose argument has a known type, as in `Banyan.Job.t(%{to: String.t()})`."
  @type t(args) :: %__MODULE__{id: String.t(), worker: module, args: args, attempt: pos_integer}

  @type t :: t(term)
end

defmodule Banyan.Worker do
  @moduledoc """
  Runs the jobs of a type that Go has declared with `service.Perform`.

      defmodule Shop.Mailer do
        @behaviour Banyan.Worker

        @impl true
        def perform(%Banyan.Job{id: id, args: %{to: to}}), do: Shop.Mail.deliver(to, idempotency_key: id)
      end

  List the module in the option `:workers` of `Banyan.Client`. Each attempt has a process of its own, which is killed at
  the job's timeout. A job runs at least once.

  The process is also killed when its Go node dies, when its `place.Grace` expires in a drain, and with
  `place.Interruptible` when the job is canceled. `place.Concurrency` counts for each Go node, so use `place.Limit` for
  a total.
  """

  @type unit :: :second | :seconds | :minute | :minutes | :hour | :hours | :day | :days | :week | :weeks

  @type result ::
          :ok
          | {:ok, term}
          | {:error, term}
          | {:snooze, seconds :: number | {number, unit}}
          | {:cancel, term}
          | {:discard, term}

  @doc """
  Runs one attempt.

    * `:ok` or `{:ok, value}` - the job is done. The value is ignored.
    * `{:error, reason}` or a longer such tuple, an exception, a throw or an exit - the job is retried.
    * `{:snooze, seconds}`, or with a unit `{:snooze, {5, :minutes}}` - the job runs again later, as the same attempt.
    * `{:cancel, reason}` - the job is dropped, and the service logs the reason.
    * `{:discard, reason}` - the job becomes a dead letter at once.

  With any other result, the job becomes a dead letter at once.

  A crash is logged as an error, with the `Logger` metadata `:crash_reason`, and the job's id in `:banyan_job`.
  """
  @callback perform(Banyan.Job.t()) :: result
end
