// SPDX-License-Identifier: Apache-2.0

// Command banyan is Banyan's command line:
//
//	banyan alarms    what is wrong now, on all nodes
//	banyan call      call a function of a node
//	banyan db        the database: its nodes, tables and rows; backup, restore, upgrade, recovery
//	banyan dead      list, retry and discard dead letters
//	banyan demo      a real job on three nodes of this machine that survives kill -9
//	banyan entity    inspect, edit, export and import entities
//	banyan events    what has happened: alarms, crashes, links
//	banyan groups    process groups, and which nodes have their members
//	banyan links     the links between the nodes: how fast, how busy
//	banyan logs      what nodes log
//	banyan names     the names that all nodes know
//	banyan new       write a small service to begin with
//	banyan node      the nodes of a cluster: list them, show one, say whether it may be restarted, drain it, forget it
//	banyan ping      ask nodes whether they are there
//	banyan place     list the processes of which the cluster has one, and who has them
//	banyan pools     pools of workers: how many run, and where
//	banyan proc      one process: its state and stack; end, suspend or resume it
//	banyan ps        the processes that come first in some order, of all nodes
//	banyan routers   routers: whom they choose among, and what became of their messages
//	banyan table     list the tables inside a running node, and print their rows
//	banyan top       the same as ps, again and again
//	banyan tree      supervision trees
//	banyan version   what this is
//
// What asks running nodes is a hidden node for as long as it takes. It needs the cluster's cookie, and its certificates
// where links are encrypted. Results go to the standard output, as a table or as JSON whose field names are a contract.
// Errors go to the standard error. exit.go lists the exit codes.
//
// Each subcommand is one file with a function that makes its cobra.Command; main.go lists them.
package main
