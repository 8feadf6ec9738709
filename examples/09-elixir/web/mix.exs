# SPDX-License-Identifier: Apache-2.0
defmodule Web.MixProject do
  use Mix.Project

  def project do
    [app: :web, version: "0.1.0", elixir: "~> 1.14", deps: [{:banyan, path: "../../../contrib/elixir"}]]
  end

  def application, do: [mod: {Shop, []}]
end
