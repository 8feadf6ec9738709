# SPDX-License-Identifier: Apache-2.0
defmodule Banyan.MixProject do
  use Mix.Project

  @source_url "https://github.com/banyan-go/banyan"

  def project do
    [
      xref: [exclude: [:telemetry]],
      app: :banyan,
      version: "0.2.0",
      elixir: "~> 1.14",
      name: "Banyan",
      description: "The Elixir client for Banyan services in Go: entities, jobs, workflows and live updates.",
      source_url: @source_url,
      package: package(),
      docs: docs()
    ]
  end

  def application, do: [extra_applications: [:logger]]

  defp package do
    [
      licenses: ["Apache-2.0"],
      # LICENSE is a copy of the repository's, which a sparse checkout does not include.
      files: ~w(lib mix.exs .formatter.exs README.md LICENSE),
      links: %{
        "GitHub" => @source_url,
        "Guide" => "#{@source_url}/blob/main/docs/elixir.md",
        "Changelog" => "#{@source_url}/blob/main/CHANGELOG.md"
      }
    ]
  end

  defp docs do
    [
      main: "readme",
      extras: ["README.md"],
      source_url_pattern: "#{@source_url}/blob/main/contrib/elixir/%{path}#L%{line}"
    ]
  end
end
