//! Replaces some functions of the C library, so that unmodified code gets its time and randomness from the seed
//! (docs/adr/024). In a process that runs no seed, they return the system's real answers.

#![allow(unsafe_code, reason = "it defines and calls C functions")]

use std::ffi::{c_int, c_uint, c_void};
use std::os::unix::process::CommandExt;
use std::process::Command;
use std::{io, mem};

use super::{chance, scheduler};

/// Decides the order of each `HashMap` and `select!`, and all ids and keys.
#[unsafe(no_mangle)]
unsafe extern "C" fn getrandom(buffer: *mut u8, length: usize, flags: c_uint) -> isize {
    // SAFETY: the caller has room for `length` bytes.
    unsafe {
        if !scheduler::is_running() {
            return libc::syscall(libc::SYS_getrandom, buffer, length, flags) as isize;
        }
        (0..length).for_each(|at| buffer.add(at).write(chance::entropy()));
    }
    length as isize
}

/// Decides `Instant`, `SystemTime` and all timers.
#[unsafe(no_mangle)]
unsafe extern "C" fn clock_gettime(clock: libc::clockid_t, time: *mut libc::timespec) -> c_int {
    // SAFETY: the caller has room for a time.
    unsafe {
        if !scheduler::is_running() {
            return libc::syscall(libc::SYS_clock_gettime, clock, time) as c_int;
        }
        let since = match clock {
            libc::CLOCK_REALTIME => scheduler::local_time(),
            _ => scheduler::uptime(),
        };
        ((*time).tv_sec, (*time).tv_nsec) = (since.as_secs() as _, since.subsec_nanos() as _);
    }
    0
}

/// A runtime calls this between its tasks, and with the time until its next timer when it is idle.
#[unsafe(no_mangle)]
extern "C" fn epoll_wait(
    _poll: c_int,
    _events: *mut c_void,
    _most: c_int,
    timeout: c_int,
) -> c_int {
    scheduler::park(u64::try_from(timeout).ok());
    0
}

/// Every simulated machine has one core. The number of shard actors and the order of ractor's registries depend on that.
#[unsafe(no_mangle)]
unsafe extern "C" fn sched_getaffinity(
    process: libc::pid_t,
    length: usize,
    cores: *mut u8,
) -> c_int {
    // SAFETY: the caller has room for `length` bytes, which is a whole set.
    unsafe {
        cores.write_bytes(0, length);
        if !scheduler::is_running() {
            return libc::syscall(libc::SYS_sched_getaffinity, process, length, cores).min(0)
                as c_int;
        }
        cores.write(1);
    }
    0
}

/// A second thread would escape the scheduler. Whoever starts one panics, and so fails the seed.
#[unsafe(no_mangle)]
extern "C" fn pthread_create(
    _: *mut c_void,
    _: *mut c_void,
    _: *mut c_void,
    _: *mut c_void,
) -> c_int {
    libc::EPERM
}

/// Limits this process's processor time. That catches a loop without an await, during which simulated time stands
/// still.
pub(crate) fn limit_processor_time(seconds: libc::rlim_t) {
    let limit = libc::rlimit {
        rlim_cur: seconds,
        rlim_max: seconds,
    };
    // SAFETY: the limit outlives the call. If that fails, a lower limit is in force.
    unsafe { libc::setrlimit(libc::RLIMIT_CPU, &limit) };
}

/// The processor seconds of all child processes that have ended.
pub(crate) fn seconds_of_children() -> f64 {
    // SAFETY: zeros are a valid value, which the call overwrites.
    let usage = unsafe {
        let mut usage: libc::rusage = mem::zeroed();
        libc::getrusage(libc::RUSAGE_CHILDREN, &mut usage);
        usage
    };
    let seconds = |time: libc::timeval| time.tv_sec as f64 + time.tv_usec as f64 / 1e6;
    seconds(usage.ru_utime) + seconds(usage.ru_stime)
}

/// Lets a command run on a single core.
pub(crate) fn pin(command: &mut Command) {
    // SAFETY: between fork and exec, it only makes system calls, on a set that is on its stack.
    unsafe {
        command.pre_exec(|| {
            let mut cores: libc::cpu_set_t = mem::zeroed();
            libc::CPU_SET(libc::sched_getcpu() as usize, &mut cores);
            match libc::sched_setaffinity(0, size_of_val(&cores), &cores) {
                0 => Ok(()),
                _ => Err(io::Error::last_os_error()),
            }
        });
    }
}
