// Package survey compares the observations with the record. [Hosts] decides which hosts can be reached and used,
// [ClaimHosts] claims the unowned ones, and [Domains] returns a [Locator] that finds the domain of each instance.
// Nothing is decided about a host or instance that was not observed.
package survey
