# SPDX-License-Identifier: Apache-2.0
defmodule PackageTest do
  use ExUnit.Case, async: true

  test "the package has its files, and no dependencies" do
    project = Mix.Project.config()
    assert project[:deps] == []
    assert project[:package][:licenses] == ["Apache-2.0"]
    for file <- project[:package][:files] ++ project[:docs][:extras], do: assert(File.exists?(file), file)
  end

  @tag skip: not File.exists?("../../LICENSE")
  test "the license is that of the repository" do
    assert File.read!("LICENSE") == File.read!("../../LICENSE")
  end

  test "no public function takes untyped options" do
    for module <- [Banyan, Banyan.Client, Banyan.Testing],
        {:ok, specs} = Code.Typespec.fetch_specs(module),
        {{name, _}, clauses} <- specs,
        clause <- clauses do
      refute Macro.to_string(Code.Typespec.spec_to_quoted(name, clause)) =~ "keyword"
    end
  end

  test "the type of a job has every field, and takes the type of the argument" do
    {:ok, types} = Code.Typespec.fetch_types(Banyan.Job)
    [type] = for {:type, {:t, _, [_]} = type} <- types, do: Macro.to_string(Code.Typespec.type_to_quoted(type))
    assert type =~ "args: args"
    refute type =~ "term()"
  end
end
