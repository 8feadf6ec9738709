# SPDX-License-Identifier: Apache-2.0
defmodule Banyan.Telemetry do
  @moduledoc """
  The events that the client emits if the application has the library `:telemetry`.

  | Event | Metadata |
  |---|---|
  | `[:banyan, :request, :start]`, `:stop` | `:client`, `:op`, `:name`; at the end `:result`, which is `:ok` or the class of the error |
  | `[:banyan, :job, :start]`, `:stop`, `:exception` | `:client`, `:job`; at the end `:result`, which is `:ok`, `:error`, `:snooze`, `:cancel` or `:discard` |
  | `[:banyan, :node, :status]` | `:client`, `:node`, and `:status` as in `Banyan.Client.nodes/1` |

  Requests and jobs are spans, so their ends have the measurement `:duration`. A request includes its retries. A job
  whose process is killed has no end.

  `:op` is `:call`, `:cast`, `:rpc`, `:enqueue`, `:cancel_job`, `:start`, `:signal`, `:cancel`, `:await`, `:peek`, `:page`,
  `:page_log` or `:watch`. Leave `:await` out of latency metrics. A running subscription emits nothing.
  """

  @compile {:no_warn_undefined, :telemetry}

  @doc false
  def span(name, metadata, fun) do
    if present?() do
      :telemetry.span([:banyan, name], metadata, fn ->
        {result, more} = fun.()
        {result, Map.merge(metadata, more)}
      end)
    else
      elem(fun.(), 0)
    end
  end

  @doc false
  def emit(event, measurements, metadata) do
    if present?(), do: :telemetry.execute([:banyan | event], measurements, metadata)
  end

  # Attaching a handler loads the module, and without a handler there is nothing to emit.
  defp present?, do: function_exported?(:telemetry, :span, 3)
end
