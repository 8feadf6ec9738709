// SPDX-License-Identifier: Apache-2.0

// Command banyan creates Banyan services, and inspects and manages running clusters.
//
//	banyan alarms    list active alarms
//	banyan audit     list who changed or exported what
//	banyan backup    list, read, compare and retire backups
//	banyan call      call a function on a node
//	banyan db        inspect, back up, restore, upgrade and recover the database
//	banyan dead      list, retry and discard dead letters
//	banyan demo      run a three-node demo job that survives kill -9
//	banyan entity    inspect, edit, export and import entities
//	banyan events    list recent alarms, crashes, connection changes and operator actions
//	banyan groups    list process groups
//	banyan job       list jobs and pending posts; pause and resume job types
//	banyan links     list connections between nodes, with latency and throughput
//	banyan logs      print recent log records
//	banyan names     list global names
//	banyan new       create a new service from a template
//	banyan node      list, inspect, drain, decommission and forget nodes
//	banyan ping      check that nodes are reachable
//	banyan place     inspect and move singletons and distributed trees
//	banyan pools     list worker pools
//	banyan proc      inspect, stop, suspend or resume a process
//	banyan ps        list processes
//	banyan routers   list routers and their message statistics
//	banyan table     inspect a node's in-memory tables
//	banyan top       show a live view of nodes, alarms and processes
//	banyan trace     show the messages that one process handles
//	banyan tree      print supervision trees
//	banyan version   print the version or commit
//	banyan workflow  list, inspect and repair workflow runs
//
// Commands that query a cluster connect to it as a temporary hidden node. They need the cluster's cookie, and its
// certificates if it uses TLS. Results go to standard output, as a table or as JSON with stable field names. Errors go
// to standard error. exit.go lists the exit codes.
//
// Each subcommand has a function that builds its cobra.Command. main.go lists them, and help.go groups them.
package main
