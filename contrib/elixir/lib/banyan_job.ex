# SPDX-License-Identifier: Apache-2.0
defmodule Banyan.Job do
  @moduledoc """
  An attempt at a job, as `c:Banyan.Worker.perform/1` receives it.

    * `:args` - the argument that was enqueued. A Go struct is a map with atoms as keys.
    * `:id` - the same in all attempts. Pass it to other systems as their idempotency key.
    * `:attempt` - counts from 1. A snooze does not count.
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
    * `{:error, reason}`, an exception, a throw or an exit - the attempt has failed, and the job is retried.
    * `{:snooze, seconds}` - the job runs again later. That is no failure.
    * `{:cancel, reason}` - the job is dropped, and the service logs the reason.
    * `{:discard, reason}` - the job becomes a dead letter at once.

  Any other result counts as `:ok`, and is logged as a warning.
  """
  @callback perform(Banyan.Job.t()) ::
              :ok | {:ok, term} | {:error, term} | {:snooze, non_neg_integer} | {:cancel, term} | {:discard, term}
end
