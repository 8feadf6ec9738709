# SPDX-License-Identifier: Apache-2.0
defmodule Banyan.MixProject do
  use Mix.Project

  def project do
    [app: :banyan, version: "0.1.0", elixir: "~> 1.14", description: "Calls Banyan entities and singletons by key"]
  end
end
