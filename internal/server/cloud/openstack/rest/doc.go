// Package rest is what OpenStack's services have in common: routes, tokens, JSON bodies, errors and paging. A
// [Service] is a frontend of the API; its handlers get a [Request].
package rest
