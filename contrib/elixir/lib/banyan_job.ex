# SPDX-License-Identifier: Apache-2.0
defmodule Banyan.Job do
  @moduledoc """
  An attempt at a job, as `c:Banyan.Worker.perform/1` receives it.

    * `:args` - the argument that was enqueued. A Go struct is a map with atoms as keys.
    * `:id` - the same in all attempts. Pass it to other systems as their idempotency key.
    * `:attempt` - from 1. Only failures count, so a job that was interrupted or snoozed repeats a number.
  """

  defstruct [:id, :worker, :args, :attempt]

  @type t :: %__MODULE__{id: String.t(), worker: module, args: term, attempt: pos_integer}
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
  """

  @doc """
  Runs one attempt.

    * `:ok` or `{:ok, value}` - the job is done. The value is ignored.
    * `{:error, reason}` or a longer such tuple, an exception, a throw or an exit - the job is retried.
    * `{:snooze, seconds}`, or with a unit `{:snooze, {5, :minutes}}` - the job runs again later, as the same attempt.
    * `{:cancel, reason}` - the job is dropped, and the service logs the reason.
    * `{:discard, reason}` - the job becomes a dead letter at once.

  Any other result counts as `:ok`, and is logged as a warning.
  """
  @callback perform(Banyan.Job.t()) ::
              :ok
              | {:ok, term}
              | {:error, term}
              | {:snooze, number | {number, atom}}
              | {:cancel, term}
              | {:discard, term}
end
