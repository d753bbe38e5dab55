// Command abtest runs two commands alternately (A B, B A, A B, ...) and reports whether their results differ
// significantly. hack/ab.sh uses it to compare `felix bench` between two revisions.
//
// For each metric it prints Welch's t-test and a paired t-test on the log ratios of adjacent runs. The paired test
// cancels slow drift on a shared host, so it decides the verdict, unless a value is zero or negative.
//
//	abtest -n 20 -json msgs_per_s,p99_us -a ./old -b ./new -- bench fanout --fanout 10 --json
//	abtest -n 20 -metric 'send_ns/B=([0-9.]+)' -a './old -dur 1s' -b './new -dur 1s'
//	abtest -n 20 -a ./old -b ./new    # CPU seconds, including child processes
//
// It does not know whether higher or lower is better. The exit status is 0 whatever the verdict, 1 if a run fails,
// and 2 for a usage error.
package main
