//! Sends in windows of 100 ms by their intended time, and sums of them over seconds and chart
//! points.

use hdrhistogram::Histogram;
use model::history::Phase;
use reports::facts::Series;
use std::ops::Range;

const WINDOW_MS: u64 = 100;
const WINDOW_NS: u64 = WINDOW_MS * 1_000_000;

/// The sends of one window, by their outcome.
#[derive(Clone, Debug, Default)]
pub struct Window {
    pub ok: u32,
    /// Acknowledged after the deadline.
    pub late: u32,
    /// Sent with acks=0.
    pub unacknowledged: u32,
    pub fail: u32,
    pub info: u32,
}

impl Window {
    fn add_success(&mut self, acknowledged: bool, in_time: bool) {
        match (acknowledged, in_time) {
            (true, true) => self.ok += 1,
            (true, false) => self.late += 1,
            (false, _) => self.unacknowledged += 1,
        }
    }

    pub fn offered(&self) -> u32 {
        self.ok + self.late + self.unacknowledged + self.fail + self.info
    }

    fn success(&self) -> u32 {
        self.ok + self.unacknowledged
    }

    fn bad(&self) -> u32 {
        self.late + self.fail + self.info
    }

    /// 1 if there were no sends.
    pub fn success_share(&self) -> f64 {
        if self.offered() == 0 {
            1.0
        } else {
            f64::from(self.success()) / f64::from(self.offered())
        }
    }

    /// At least 99 % success.
    pub fn is_good(&self) -> bool {
        self.success_share() >= 0.99
    }

    fn add(&mut self, other: &Window) {
        self.ok += other.ok;
        self.late += other.late;
        self.unacknowledged += other.unacknowledged;
        self.fail += other.fail;
        self.info += other.info;
    }
}

/// The most histograms, which take 1.7 KB each.
const HISTOGRAMS_MAX: usize = 4_096;

/// The latencies of acknowledged sends by their intended time. In a run of more than seven minutes,
/// a histogram covers several windows.
struct Latencies {
    windows_per_histogram: usize,
    histograms: Vec<Option<Box<Histogram<u32>>>>,
}

impl Default for Latencies {
    fn default() -> Self {
        Latencies { windows_per_histogram: 1, histograms: Vec::new() }
    }
}

/// Adds the latencies of `other`.
fn merge(histogram: &mut Option<Box<Histogram<u32>>>, other: &Option<Box<Histogram<u32>>>) {
    match (histogram.as_mut(), other) {
        (_, None) => {}
        (Some(ours), Some(theirs)) => {
            ours.add(&**theirs).expect("histograms of the same bounds");
        }
        (None, Some(_)) => histogram.clone_from(other),
    }
}

impl Latencies {
    fn record(&mut self, window: usize, latency_us: u64) {
        while window / self.windows_per_histogram >= HISTOGRAMS_MAX {
            self.coarsen();
        }
        let index = window / self.windows_per_histogram;
        if self.histograms.len() <= index {
            self.histograms.resize(index + 1, None);
        }
        let histogram = self.histograms[index].get_or_insert_with(|| {
            Box::new(
                Histogram::new_with_max(super::LATENCY_US_MAX, 1)
                    .expect("the bounds of the histogram are constants"),
            )
        });
        histogram.saturating_record(latency_us);
    }

    /// Merges neighbours, so that each histogram covers twice as many windows.
    fn coarsen(&mut self) {
        let merged = self.histograms.chunks_mut(2).map(|pair| {
            let (first, rest) = pair.split_at_mut(1);
            let mut both = first[0].take();
            rest.iter().for_each(|second| merge(&mut both, second));
            both
        });
        self.histograms = merged.collect();
        self.windows_per_histogram *= 2;
    }

    /// The latencies of the histograms that begin within these windows.
    fn within(&self, windows: Range<usize>) -> Option<Box<Histogram<u32>>> {
        let index =
            |window: usize| window.div_ceil(self.windows_per_histogram).min(self.histograms.len());
        let mut all = None;
        let part = &self.histograms[index(windows.start)..index(windows.end)];
        part.iter().for_each(|histogram| merge(&mut all, histogram));
        all
    }
}

impl<'a> std::iter::Sum<&'a Window> for Window {
    fn sum<I: Iterator<Item = &'a Window>>(windows: I) -> Window {
        windows.fold(Window::default(), |mut sum, window| {
            sum.add(window);
            sum
        })
    }
}

impl std::iter::Sum<Window> for Window {
    fn sum<I: Iterator<Item = Window>>(windows: I) -> Window {
        windows.fold(Window::default(), |mut sum, window| {
            sum.add(&window);
            sum
        })
    }
}

#[derive(Default)]
pub struct Windows {
    windows: Vec<Window>,
    latencies: Latencies,
    /// By window, the change of the number of sends in flight.
    opened: Vec<i64>,
    /// By window, the number of acknowledged records that the first live reader had not read.
    unread: Vec<u64>,
}

/// The entry for the window that contains this time. The vector grows as needed.
fn entry_at<T: Clone + Default>(windows: &mut Vec<T>, at_ns: u64) -> &mut T {
    let index = (at_ns / WINDOW_NS) as usize;
    if windows.len() <= index {
        windows.resize(index + 1, T::default());
    }
    &mut windows[index]
}

impl Windows {
    pub fn at(&mut self, intended_ns: u64) -> &mut Window {
        entry_at(&mut self.windows, intended_ns)
    }

    pub fn add_success(
        &mut self,
        intended_ns: u64,
        acknowledged: bool,
        in_time: bool,
        latency_us: u64,
    ) {
        self.at(intended_ns).add_success(acknowledged, in_time);
        self.latencies.record((intended_ns / WINDOW_NS) as usize, latency_us);
    }

    pub fn open_send(&mut self, now_ns: u64) {
        *entry_at(&mut self.opened, now_ns) += 1;
    }

    pub fn close_send(&mut self, now_ns: u64) {
        *entry_at(&mut self.opened, now_ns) -= 1;
    }

    pub fn set_unread(&mut self, now_ns: u64, count: u64) {
        *entry_at(&mut self.unread, now_ns) = count;
    }

    pub fn iter(&self) -> impl Iterator<Item = &Window> {
        self.windows.iter()
    }

    /// Number of sends in flight at the end of the window that contains `at_ms`.
    pub fn open_at(&self, at_ms: u64) -> u64 {
        let until = (at_ms / WINDOW_MS) as usize;
        let open: i64 = self.opened.iter().take(until + 1).sum();
        open.max(0) as u64
    }

    /// Sums over whole seconds, with the start of each second in milliseconds.
    pub fn seconds_at(&self) -> impl Iterator<Item = (u64, Window)> + '_ {
        let per_second = (1000 / WINDOW_MS) as usize;
        self.windows
            .chunks(per_second)
            .enumerate()
            .map(|(second, windows)| (second as u64 * 1000, windows.iter().sum()))
    }

    pub fn seconds(&self) -> impl Iterator<Item = Window> + '_ {
        self.seconds_at().map(|(_, window)| window)
    }

    /// The start of the first window from `from_ms` on with a failed, indeterminate or late send,
    /// up to `to_ms`.
    pub fn first_bad_ms(&self, from_ms: u64, to_ms: u64) -> Option<u64> {
        let from = (from_ms / WINDOW_MS) as usize;
        let to = (to_ms / WINDOW_MS) as usize;
        (from..=to.min(self.windows.len().saturating_sub(1)))
            .find(|&index| self.windows.get(index).is_some_and(|window| window.bad() > 0))
            .map(|index| (index as u64 * WINDOW_MS).max(from_ms))
    }

    pub fn bad_sends(&self, from_ms: u64, to_ms: u64) -> u64 {
        let (from, to) = ((from_ms / WINDOW_MS) as usize, (to_ms / WINDOW_MS) as usize);
        let within = self.windows.iter().take(to + 1).skip(from);
        within.map(|window| u64::from(window.bad())).sum()
    }

    /// Sums windows, so that the chart has at most `points_max` points.
    pub fn series(&self, points_max: u64, phases: Vec<(Phase, u64)>) -> Series {
        let per_point = (self.windows.len() as u64).div_ceil(points_max);
        // Finer points are not visible in a chart.
        let per_point_min = if self.windows.len() > 300 { 2 } else { 1 };
        let per_point = per_point.max(per_point_min) as usize;
        let mut series =
            Series { bucket_ms: per_point as u64 * WINDOW_MS, phases, ..Series::default() };
        let mut unread = 0;
        for (index, chunk) in self.windows.chunks(per_point).enumerate() {
            let sum: Window = chunk.iter().sum();
            let unread_counts = self.unread.iter().skip(index * per_point).take(per_point);
            unread = unread_counts.copied().max().unwrap_or(unread);
            let first = index * per_point;
            let latencies = self.latencies.within(first..first + chunk.len());
            let quantile_ms = |quantile: f64| {
                latencies.as_ref().map(|all| all.value_at_quantile(quantile) as f32 / 1000.0)
            };
            series.offered.push(sum.offered());
            series.ok.push(sum.ok);
            series.fail.push(sum.fail);
            series.info.push(sum.info);
            series.unacknowledged.push(sum.unacknowledged);
            series.late.push(sum.late);
            series.latency_p50_ms.push(quantile_ms(0.5));
            series.latency_p99_ms.push(quantile_ms(0.99));
            series.latency_max_ms.push(quantile_ms(1.0));
            series.unread.push(unread);
        }
        series
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_week_has_as_many_histograms_as_an_hour_and_loses_no_latency() {
        let mut windows = Windows::default();
        let seconds = 7 * 86_400;
        for second in 0..seconds {
            windows.add_success(second * 1_000_000_000, true, true, 1_000 + second);
        }
        assert!(windows.latencies.histograms.len() <= HISTOGRAMS_MAX);
        let series = windows.series(1_000, Vec::new());
        assert!(series.ok.len() <= 1_000 && series.latency_p50_ms.iter().all(Option::is_some));
        assert_eq!(series.ok.iter().map(|ok| u64::from(*ok)).sum::<u64>(), seconds);
        let all = windows.latencies.within(0..usize::MAX / 2).expect("latencies");
        assert_eq!(all.len(), seconds);
    }
}
