# SPDX-License-Identifier: Apache-2.0
import Config

if config_env() == :test do
  config :web, Shop, testing: true
else
  config :web, Shop, nodes: {:dns, System.get_env("SHOP_DNS", "localhost")}
end
