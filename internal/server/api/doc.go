// Package api is the HTTP interface of a controller: an http.Handler over the small interfaces in Ports. It is the same
// for a server and for the controller inside a command. Commands call it through package client, with the JSON types
// of package wire. docs/reference/api.md is the guide for callers.
//
// # The path of a request
//
// Begin at Handler.ServeHTTP. It identifies the caller (package auth) and enforces the route's policy before it reads
// the body. A member that doesn't lead then forwards the request to the leader, except for stale reads and routes about
// the member itself. Otherwise the body is read under a memory budget, validated, and passed to the route.
//
// # Adding a route
//
//  1. Define the request and the response in package wire.
//  2. Write a method of Handler in the file of its subject; certificates.go is a short example. It takes *in[T], or a
//     struct with huma's path, query and header tags, and returns *out[T]. It refuses a request with a *wire.Error.
//  3. Pass it to register with a policy such as viewers() or admins(), in a function that registerRoutes calls. This
//     also adds the route to the OpenAPI document.
//  4. List its role in policy_test.go, add a method to package client, and describe it in docs/reference/api.md.
//
// A route gets its caller from callOf. To read the record it embeds ReadParams in its input and is wrapped in
// blocking. To write, it calls propose. It calls audit for an action that leaves no trace in the
// record, and watchCredentials if it keeps the connection open. Anything else that it needs from the controller becomes
// a port.
//
// A route is refused to the credentials of a stack unless its policy has forStacks. It must then limit all that it
// shows and changes to scopeOf, and have its requests in tenantRoutes in stacks_test.go.
//
// # Subpackages
//
//   - Callers: auth (credentials), sso (the identity provider), scope (the stack that a request is limited to).
//   - HTTP: problem (errors), validate (bodies and queries), budget (memory), transfer (deadlines, gzip),
//     upload (specs as files).
//   - Responses: convert (wire types), status (the fleet's status), overview (its changes), history (events),
//     export (a stack as a folder).
package api
