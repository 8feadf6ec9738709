# SPDX-License-Identifier: Apache-2.0
defmodule Banyan.MixProject do
  use Mix.Project

  def project do
    [
      xref: [exclude: [:telemetry]],
      app: :banyan,
      version: "0.2.0",
      elixir: "~> 1.14",
      description: "A client of Banyan services"
    ]
  end

  def application, do: [extra_applications: [:logger]]
end
