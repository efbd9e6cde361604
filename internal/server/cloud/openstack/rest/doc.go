// Package rest is the shared code of OpenStack's services: routes, tokens, JSON bodies, errors and paging. A [Service]
// is a frontend of the API; its handlers get a [Request].
package rest
