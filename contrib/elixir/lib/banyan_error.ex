# SPDX-License-Identifier: Apache-2.0
defmodule Banyan.Error do
  @moduledoc """
  Every error of `Banyan.Client`.

  `:class` says what may have happened:

    * `:refused` - a handler, a function or a workflow has returned this error, or a run is missing or has finished.
    * `:invalid` - the request is wrong, and had no effect.
    * `:unavailable` - it had no effect, and can be sent again. The client has tried until the timeout.
    * `:unknown` - it may have taken effect. Send it again with the same `:once`.
    * `:internal` - the service has a defect, which it has logged. The request may have taken effect.

  `:code` is the name that Go has given the error with `service.Error` or `banyan.RegisterError`, also if the error was
  wrapped, or `nil`. `:retry_after` is the pause in milliseconds that the handler has asked for, or `nil`.

  A handler's temporary error with the HTTP status 503 is `:unavailable` or `:unknown`, and one with 500 is `:internal`.
  """

  defexception [:class, :code, :message, :retry_after]

  @type t :: %__MODULE__{
          class: :refused | :invalid | :unavailable | :unknown | :internal,
          code: atom,
          message: String.t(),
          retry_after: pos_integer | nil
        }
end
