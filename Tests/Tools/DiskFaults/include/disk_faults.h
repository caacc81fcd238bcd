// Injects disk faults into a process under test. The library is preloaded (LD_PRELOAD) and
// intercepts C library calls. It counts the calls that modify a directory or its files, and injects
// a failure, a hang or a power cut at one of them. Environment variables configure it:
//
//     DISK_FAULT_DIRECTORY  the absolute path to watch. If unset, nothing is watched.
//     DISK_FAULT_ARMED      a file; counting starts once it exists (default: at startup).
//                           With `hang`, removing it ends the fault.
//     DISK_FAULT_CALL       counts only calls with this name.
//     DISK_FAULT_FILE       counts only calls for this path.
//     DISK_FAULT_AT         the number of the call that gets the fault, from 1.
//     DISK_FAULT_KIND       error      the call does nothing and fails
//                           late       the call runs, then fails: the state on disk is unknown
//                           lost       like error; a failed sync also discards the unsynced data
//                           forgotten  like error; after a failed sync the unsynced data stays
//                                      readable, but reaches the disk only if rewritten and synced,
//                                      because Linux marks failed pages clean. The next process
//                                      inherits this state (DIRECTORY.forgotten)
//                           hang       the call is delayed by DISK_FAULT_MILLISECONDS
//                           cut        the power is cut before the call: DISK_FAULT_SEED decides
//                                      which unsynced changes are lost, and the process exits with
//                                      code 99. Each earlier call takes DISK_FAULT_MILLISECONDS
//                           unreadable calls are not counted. The sector of DISK_FAULT_FILE at byte
//                                      offset DISK_FAULT_AT goes bad, even if the file is renamed:
//                                      reads of it and partial writes of its page fail until the
//                                      page is fully overwritten or truncated away
//     DISK_FAULT_ERRNO      the errno of failed calls (default: EIO).
//     DISK_FAULT_FOREVER    if not empty, every later call gets the fault too.
//     DISK_FAULT_ROOM       a file that contains the directory's capacity in bytes. The disk is
//                           full when the files reach that total. Reread at each call.
//     DISK_FAULT_REPORT     a file that gets one line per injected fault: number, call, path.
//
// Counted calls: open that creates or truncates a file, write, pwrite, ftruncate, fallocate, fsync,
// fdatasync, sync_file_range, rename, unlink, mkdir. A power cut may undo writes until the file is
// synced, and changes to directory entries until the directory is synced.
