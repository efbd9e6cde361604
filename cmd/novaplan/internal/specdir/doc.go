// Package specdir evaluates a spec folder within limits of memory and CPU time, and answers questions about its files:
// which git commit they belong to, and whether a misnamed one would cost instances.
//
// Begin with Loader. Load evaluates in this process. EvaluateInChild protects a process that has a record open;
// RunChild is its other end. EvaluateUpload does the same for files that came with a request.
package specdir
