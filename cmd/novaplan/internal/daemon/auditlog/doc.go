// Package auditlog copies the history to a file or to syslog, where no stack can shorten it.
package auditlog
