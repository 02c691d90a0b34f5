//! Average linkage by the nearest-neighbor chain algorithm, in O(n²) time.
//!
//! See Müllner, "Modern hierarchical, agglomerative clustering algorithms" (2011), section 3.2.

/// The lower triangle of a symmetric matrix, with its diagonal.
#[derive(Clone)]
pub(super) struct Similarities {
    size: usize,
    values: Vec<f32>,
}

fn position(a: usize, b: usize) -> usize {
    let row = a.max(b);
    row * (row + 1) / 2 + a.min(b)
}

impl Similarities {
    pub(super) fn new(size: usize, similarity: impl Fn(usize, usize) -> f32) -> Self {
        let mut values = Vec::with_capacity(position(size, 0));
        for a in 0..size {
            values.extend((0..=a).map(|b| similarity(a, b)));
        }
        Self { size, values }
    }

    pub(super) fn get(&self, a: usize, b: usize) -> f32 {
        self.values[position(a, b)]
    }

    /// Merges groups while their mean similarity exceeds `threshold`, and returns the members of each group.
    pub(super) fn merge_above(mut self, threshold: f32) -> Vec<Vec<usize>> {
        let mut groups: Vec<Vec<usize>> = (0..self.size).map(|item| vec![item]).collect();
        let (mut active, mut chain): (Vec<usize>, Vec<usize>) = ((0..self.size).collect(), Vec::new());
        while let Some(tip) = chain.pop().or(active.first().copied()) {
            // The predecessor wins ties, so the chain has no cycles.
            let previous = chain.last().copied();
            let (mut nearest, mut best) = (previous, previous.map_or(threshold, |other| self.get(tip, other)));
            for &other in &active {
                if other != tip && self.get(tip, other) > best && !chain.contains(&other) {
                    (nearest, best) = (Some(other), self.get(tip, other));
                }
            }
            if let Some(next) = nearest.filter(|_| nearest != previous) {
                chain.extend([tip, next]);
                continue;
            }
            // A group without a neighbor is final, because a mean never exceeds its largest term.
            active.retain(|&other| other != tip);
            if let Some(kept) = chain.pop() {
                let merged = std::mem::take(&mut groups[tip]);
                let share = merged.len() as f32 / (merged.len() + groups[kept].len()) as f32;
                for &other in &active {
                    let mean = share * self.get(tip, other) + (1.0 - share) * self.get(kept, other);
                    self.values[position(kept, other)] = mean;
                }
                groups[kept].extend(merged);
            }
        }
        groups.retain(|group| !group.is_empty());
        groups
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn groups_merge_by_their_mean_similarity() {
        let points = [0.0_f32, 3.0, 4.0, 20.0];
        let similarities = Similarities::new(4, |a, b| -(points[a] - points[b]).abs());
        // The first point is 3.5 from the next two on average. Single linkage would join it at 3, and complete at 4.
        assert_eq!(similarities.clone().merge_above(-3.4), [vec![0], vec![1, 2], vec![3]]);
        assert_eq!(similarities.merge_above(-3.6), [vec![0, 1, 2], vec![3]]);
    }
}
